/** Shows each of the customer's notices once in this tab, also those that were sent during a reload or an outage. */
import { client, sub } from './client.js'

export async function followNotices(show) {
  const saved = `position.${sub}`
  const after = sessionStorage.getItem(saved)
  const onGap = () => show('Older notices may have expired')
  const reader = client.stream('notices').read({ key: sub, from: after ? { after } : 'first', onGap })
  // The reader's position also passes other customers' notices, so that of a quiet customer stays within the retention.
  const save = async () => sessionStorage.setItem(saved, await reader.position())
  addEventListener('pagehide', save)
  try {
    for await (const { body, position } of reader) {
      show(body)
      sessionStorage.setItem(saved, position)
    }
  } catch (error) {
    removeEventListener('pagehide', save)
    if (error.code !== 'Precondition' || !after) throw error
    // The position is from an earlier stream, as after each start of this example.
    sessionStorage.removeItem(saved)
    await followNotices(show)
  }
}
