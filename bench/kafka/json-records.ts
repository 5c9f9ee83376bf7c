/** Records that compress about as well as the events of an application. */
import { createHash } from 'node:crypto'

const EVENTS = ['page_view', 'add_to_cart', 'checkout', 'search', 'login']
const COUNTRIES = ['DE', 'US', 'BR', 'IN', 'JP', 'FR', 'GB']

/** Returns the record with the number `id`: a line of JSON, padded to `size` bytes if it is shorter. */
export function jsonRecord(id: number, size: number): string {
  const random = createHash('sha512').update(`${id}`).digest()
  const head = `{"id":"${random.toString('hex', 0, 6)}","time":${1_700_000_000_000 + 7 * id},"events":[`
  const events: string[] = []
  for (let i = 0, length = head.length + 1; ; i++) {
    const draw = random.readUInt16LE((2 * i) % random.length) + i
    const event = { type: EVENTS[draw % EVENTS.length], country: COUNTRIES[draw % COUNTRIES.length], item: draw }
    const text = JSON.stringify(event)
    length += text.length + 1
    if (length > size) return `${head}${events.join(',')}]}`.padEnd(size)
    events.push(text)
  }
}
