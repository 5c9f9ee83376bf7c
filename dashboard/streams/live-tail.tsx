/** Follows the new records of a stream, and shows the latest ones that match the route's filter. */
import { useRef, useState } from 'preact/hooks'
import type { StreamMessage } from '../../client/browser.ts'
import { counted } from '../format.ts'
import { sizeOf } from '../messages/matches.ts'
import { Failure } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import type { Route } from '../route.ts'
import { useClient } from '../session.ts'
import { Records } from './records.ts'
import { filterOf } from './search-stream.ts'
import { MessageTable } from './stream-messages.tsx'

const ROWS_MAX = 50
/** The most messages and bytes that one refresh reads. It reads the newest first, so the tail never falls behind. */
const MESSAGES_MAX = 10_000
const BYTES_MAX = 16 * 1024 * 1024

interface Tail {
  readonly records: Records
  /** The messages that the tail shows, the newest first. */
  readonly messages: readonly StreamMessage[]
  /** The number of offsets that were passed without being read. */
  readonly skipped: number
}

/** Shows a stream's newest records as they arrive. Give the component a new Preact `key` when the route changes. */
export function LiveTail({ route, partition }: { readonly route: Route; readonly partition: number | undefined }) {
  const client = useClient()
  const latest = useRef<Tail | undefined>(undefined)
  const [paused, setPaused] = useState<Tail>()
  const { value, error } = usePoll(async (signal) => {
    if (paused) return latest.current
    const records = await Records.open(client, route.name!, signal)
    latest.current = await advance(latest.current, records, partition, filterOf(route.params))
    return latest.current
  }, SECOND / 2)
  const tail = paused ?? value
  return (
    <div class="messages of-stream">
      <Failure error={error} />
      {tail && (
        <p role="status">
          <button type="button" onClick={() => setPaused(paused ? undefined : tail)}>
            {paused ? 'Resume' : 'Pause'}
          </button>{' '}
          {paused ? 'Paused.' : 'New messages appear at the top.'}
          {tail.skipped > 0 && ` Skipped ${counted(tail.skipped, 'message')} to keep up.`}
        </p>
      )}
      <MessageTable stream={route.name!} messages={tail?.messages ?? []} showsPartitions />
    </div>
  )
}

async function advance(
  last: Tail | undefined,
  records: Records,
  partition: number | undefined,
  isMatch: (message: StreamMessage) => boolean,
): Promise<Tail> {
  if (last?.records.info.identity !== records.info.identity) return { records, messages: [], skipped: 0 }
  const [starts, reached, found] = [records.clamp(last.records.ends), [...records.ends], [] as StreamMessage[]]
  let [read, bytes, skipped] = [0, 0, last.skipped]
  for await (const message of records.read('newest', starts, records.ends, partition)) {
    if (found.length === ROWS_MAX || read++ === MESSAGES_MAX || bytes >= BYTES_MAX) {
      for (const [each, start] of starts.entries()) if (each === (partition ?? each)) skipped += reached[each]! - start
      break
    }
    reached[message.partition] = message.offset
    bytes += sizeOf(message)
    if (isMatch(message)) found.push(message)
  }
  return { records, messages: [...found, ...last.messages].slice(0, ROWS_MAX), skipped }
}
