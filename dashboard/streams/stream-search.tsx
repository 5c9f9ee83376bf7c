/** The search in all partitions of a stream. The route's parameters `search`, `since` and `after` describe it. */
import { useEffect, useState } from 'preact/hooks'
import { counted } from '../format.ts'
import { textIn } from '../parts/fields.tsx'
import { Failure } from '../parts/notice.tsx'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { type SearchProgress, searchStream } from './search-stream.ts'
import { MessageTable } from './stream-messages.tsx'

export function isSearch({ params }: Route): boolean {
  return params.has('search') || params.has('since')
}

export function SearchForm({ route }: { readonly route: Route }) {
  const { page, name, params } = route
  return (
    <form
      class="inline"
      key={`${params.get('search')} ${params.get('since')}`}
      onSubmit={(event) => {
        event.preventDefault()
        const values = new FormData(event.currentTarget)
        location.hash = linkTo(page, name, { search: textIn(values, 'search'), since: textIn(values, 'since') })
      }}
    >
      <label>
        Text in a key, header or body
        <input type="search" name="search" defaultValue={params.get('search') ?? ''} />
      </label>
      <label>
        Since
        <input type="datetime-local" step={1} name="since" defaultValue={params.get('since') ?? ''} />
      </label>
      <button type="submit">Search</button>
      {isSearch(route) && <a href={linkTo(page, name)}>End the search</a>}
    </form>
  )
}

/** Searches once. Give it a new `key` for another search. */
export function SearchResults({ route: { page, name, params } }: { readonly route: Route }) {
  const client = useClient()
  const [progress, setProgress] = useState<SearchProgress>({ searched: 0, matches: [], isRunning: true })
  const [error, setError] = useState<Error>()
  useEffect(() => {
    const stop = new AbortController()
    const [after, since] = [params.get('after'), params.get('since')]
    const from = after ? { after } : since ? { time: new Date(since) } : 'first'
    const search = async () => {
      for await (const each of searchStream(client.stream(name!), params.get('search') ?? '', from, stop.signal))
        setProgress(each)
    }
    search().catch((failure: Error) => stop.signal.aborted || setError(failure))
    return () => stop.abort()
  }, [])
  const { searched, matches, isRunning, after } = progress
  const outcome = error ? 'The search has failed.' : isRunning ? 'Searching…' : 'The search has reached the end.'
  return (
    <div class="messages of-stream">
      <Failure error={error} />
      <p role="status">
        {`Found ${matches.length} in ${counted(searched, 'message')}. `}
        {after === undefined ? (
          outcome
        ) : (
          <a href={linkTo(page, name, { ...Object.fromEntries(params), after })}>Continue</a>
        )}
      </p>
      <MessageTable messages={matches} showsPartitions />
    </div>
  )
}
