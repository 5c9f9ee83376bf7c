/** The shop's page: its buttons, and what it shows. */

const element = (id) => document.getElementById(id)
const show = (list, text) => element(list).append(Object.assign(document.createElement('li'), { textContent: text }))
const write = (id, text) => element(id).replaceChildren(text)
addEventListener('unhandledrejection', ({ reason }) => write('problem', reason.message))
addEventListener('error', ({ error }) => write('problem', error.message))

// Dynamic imports keep the SDK out of the page's first chunk, also with a bundler.
const [{ client, sub }, { followNotices }, { ask, followAnswer, stop }] = await Promise.all([
  import('./client.js'),
  import('./notices.js'),
  import('./answers.js'),
])

// What the page follows again after a reload. One tab may be used by several customers in turn.
const keep = (name, value) => sessionStorage.setItem(`${name}.${sub}`, JSON.stringify(value))
const kept = (name) => JSON.parse(sessionStorage.getItem(`${name}.${sub}`))

followNotices((text) => show('notices', text))

// Only the latest count matters, so a subscription is enough. The page fetches the count when it may have missed one.
let sold = 0
function showSold({ body }) {
  sold = Math.max(sold, body)
  write('sold', sold)
}
const fetchSold = async () => showSold(await client.request('shop.sold', null))
await client.subscribe('news.sold', showSold, { onMissed: fetchSold })
fetchSold()

// A streamed reply outlasts a node, and ends with the page.
element('compare').addEventListener('click', async ({ target }) => {
  target.disabled = true
  write('quotes', '')
  try {
    for await (const { body } of client.requestStream('shop.quotes', null, { timeoutMs: 30_000 })) show('quotes', body)
  } finally {
    target.disabled = false
  }
})

const orders = client.queue('orders')
async function followOrder(id) {
  for await (const { state, progress, result, error } of orders.watch(id)) {
    const detail = progress ?? result ?? error
    show('order', detail === undefined ? state : `${state}: ${detail}`)
  }
}
element('buy').addEventListener('click', async () => {
  const { body: checkout } = await client.request('shop.checkout', { item: 'teapot' })
  show('order', `${checkout.item} for ${checkout.customer}`)
  const { id } = await orders.send({ cart: checkout.cart }, { dedupId: checkout.cart })
  keep('order', id)
  await followOrder(id)
})
if (kept('order')) followOrder(kept('order'))

let answering
function showAnswer(question) {
  answering?.abort()
  answering = new AbortController()
  write('answer', '…')
  return followAnswer(question, (text) => write('answer', text), answering.signal)
}
document.querySelector('form').addEventListener('submit', async (event) => {
  event.preventDefault()
  keep('question', await ask(document.querySelector('input').value))
  await showAnswer(kept('question'))
})
element('stop').addEventListener('click', () => kept('question') && stop(kept('question')))
if (kept('question')) showAnswer(kept('question'))

document.querySelector('fieldset').disabled = false
document.querySelector('h1').textContent = `Hello, ${decodeURIComponent(sub.replaceAll('~', '%'))}`
