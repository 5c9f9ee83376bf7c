/** The search in all partitions of a stream. The route's parameters `key`, `search`, `since` and `after` describe it. */
import { useEffect, useState } from 'preact/hooks'
import { counted } from '../format.ts'
import { Failure } from '../parts/notice.tsx'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { timeIn } from './record-page.ts'
import { filterOf, type SearchProgress, searchStream } from './search-stream.ts'
import { MessageTable } from './stream-messages.tsx'

/** Runs one search; give the component a new Preact `key` for another. `total` is the stream's message count. */
export function SearchResults({
  route: { page, name, params },
  total,
}: {
  readonly route: Route
  readonly total: number
}) {
  const client = useClient()
  const [progress, setProgress] = useState<SearchProgress>({ searched: 0, matches: [], isRunning: true })
  const [error, setError] = useState<Error>()
  const [stop] = useState(() => new AbortController())
  useEffect(() => {
    const search = async () => {
      const [after, time] = [params.get('after'), timeIn(params, 'since')]
      const from = after ? { after } : time ? { time } : 'first'
      for await (const each of searchStream(client.stream(name!), filterOf(params), from, stop.signal))
        setProgress(each)
    }
    search().catch((failure: Error) => stop.signal.aborted || setError(failure))
    return () => stop.abort()
  }, [])
  const { searched, matches, isRunning, after } = progress
  const pause = (): void => {
    stop.abort()
    setProgress({ ...progress, isRunning: false })
  }
  const isWhole = !params.has('after') && !params.has('since')
  return (
    <div class="messages of-stream">
      <Failure error={error} />
      <p role="status">
        {`Found ${matches.length} in ${counted(searched, 'message')}. `}
        {isRunning && !error ? (
          <>
            <progress aria-label="Searching" {...(isWhole && { value: searched, max: Math.max(1, total) })} />{' '}
            <button type="button" disabled={after === undefined} onClick={pause}>
              Stop
            </button>
          </>
        ) : after !== undefined ? (
          <a href={linkTo(page, name, { ...Object.fromEntries(params), after })}>Continue</a>
        ) : (
          `The search has ${error ? 'failed' : 'reached the end'}.`
        )}
      </p>
      <MessageTable stream={name!} messages={matches} showsPartitions />
    </div>
  )
}
