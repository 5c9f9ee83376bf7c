/** The search in all partitions of a stream. The route's parameters `key`, `search`, `since` and `after` describe it. */
import { useState } from 'preact/hooks'
import { counted } from '../format.ts'
import { Failure } from '../parts/notice.tsx'
import { ONCE, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { timeIn } from './record-page.ts'
import { filterOf, type SearchProgress, searchStream } from './search-stream.ts'
import { MessageTable } from './stream-messages.tsx'

const NOT_BEGUN: SearchProgress = { searched: 0, matches: [], isRunning: true }

/** Runs one search; give the component a new Preact `key` for another. `total` is the stream's message count. */
export function SearchResults({
  route: { page, name, params },
  total,
}: {
  readonly route: Route
  readonly total: number
}) {
  const client = useClient()
  const [isStopped, setStopped] = useState(false)
  const search = async (signal: AbortSignal, report: (progress: SearchProgress) => void): Promise<SearchProgress> => {
    if (isStopped) return { ...progress, isRunning: false }
    const [after, time] = [params.get('after'), timeIn(params, 'since')]
    const from = after ? { after } : time ? { time } : 'first'
    return await searchStream(client.stream(name!), filterOf(params), from, signal, report)
  }
  const { value: progress = NOT_BEGUN, error } = usePoll(search, ONCE, `${isStopped}`)
  const { searched, matches, isRunning, after } = progress
  if (error !== undefined) return <Failure error={error} />
  const isWhole = !params.has('after') && !params.has('since')
  return (
    <div class="messages of-stream">
      <p role="status">
        {`Found ${matches.length} in ${counted(searched, 'message')}. `}
        {isRunning ? (
          <>
            <progress aria-label="Searching" {...(isWhole && { value: searched, max: Math.max(1, total) })} />{' '}
            <button type="button" disabled={after === undefined} onClick={() => setStopped(true)}>
              Stop
            </button>
          </>
        ) : after !== undefined ? (
          <a href={linkTo(page, name, { ...Object.fromEntries(params), after })}>Continue</a>
        ) : (
          'The search has reached the end.'
        )}
      </p>
      <MessageTable stream={name!} messages={matches} showsPartitions />
    </div>
  )
}
