/** Shows each of the customer's notices once in this tab, also those that were sent during a reload or an outage. */
import { client, sub } from './client.js'

const saved = `position.${sub}`
const save = (position) => sessionStorage.setItem(saved, position)

export async function followNotices(show) {
  // A page that returns from the back-forward cache reads from the saved position, which later pages may have advanced.
  addEventListener('pageshow', ({ persisted }) => persisted && readUntilLeft(show))
  await readUntilLeft(show)
}

async function readUntilLeft(show) {
  const after = sessionStorage.getItem(saved)
  const onGap = () => show('Older notices may have expired')
  const left = new AbortController()
  const from = after ? { after } : 'first'
  const reader = client.stream('notices').read({ key: sub, from, onGap, signal: left.signal })
  function leave() {
    left.abort()
    // The reader's position also passes other customers' notices, so that of a quiet customer stays within the retention.
    // A reader that has not begun has no position.
    reader.position().then(save, () => {})
  }
  addEventListener('pagehide', leave, { once: true })
  try {
    for await (const { body, position } of reader) {
      show(body)
      save(position)
    }
  } catch (error) {
    removeEventListener('pagehide', leave)
    if (error.code !== 'Precondition' || !after) throw error
    // The position is from an earlier stream, as after each start of this example.
    sessionStorage.removeItem(saved)
    await readUntilLeft(show)
  }
}
