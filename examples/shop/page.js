/** The shop's page. It talks to the nodes directly, and asks the web server only for tokens. */
import { connect } from 'meshmq'

function show(list, text) {
  document.getElementById(list).append(Object.assign(document.createElement('li'), { textContent: text }))
}

// The SDK calls this again before the token expires, and when it reconnects.
async function token() {
  const response = await fetch(`/token${location.search}`)
  if (!response.ok) throw new Error(`the login has failed with status ${response.status}`)
  return await response.text()
}

const client = await connect(await (await fetch('/servers')).json(), { token })
const { sub } = (await client.whoami()).placeholders
const orders = client.queue('orders')

await client.subscribe(`inbox.${sub}.#`, ({ body }) => show('notices', body))

async function order() {
  const { body: checkout } = await client.request('shop.checkout', { item: 'teapot' })
  show('order', `${checkout.item} for ${checkout.customer}`)
  const { id } = await orders.send({ cart: checkout.cart }, { dedupId: checkout.cart })
  sessionStorage.setItem('order', id)
  await follow(id)
}

async function follow(id) {
  for await (const { state, progress, result, error } of orders.watch(id)) {
    const detail = progress ?? result ?? error
    show('order', detail === undefined ? state : `${state}: ${detail}`)
  }
}

const showError = (error) => show('order', error.message)
const button = document.querySelector('button')
button.addEventListener('click', () => order().catch(showError))
button.disabled = false
document.querySelector('h1').textContent = `Hello, ${decodeURIComponent(sub.replaceAll('~', '%'))}`

// After a reload, the page follows its last order again.
const lastOrder = sessionStorage.getItem('order')
if (lastOrder !== null) follow(lastOrder).catch(showError)
