/** The messages of a stream, in tabs for browsing, searching and following them. Each tab has its form. */

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { StreamStats } from '../../client/browser.ts'
import { localTime } from '../format.ts'
import { numberIn, SelectField, TextField, textIn } from '../parts/fields.tsx'
import { Tabs } from '../parts/tabs.tsx'
import { linkTo, type Params, type Route } from '../route.ts'
import { LiveTail } from './live-tail.tsx'
import { StreamMessages } from './stream-messages.tsx'
import { SearchResults } from './stream-search.tsx'

const tabs = [
  { id: 'browse', label: 'Browse' },
  { id: 'search', label: 'Search' },
  { id: 'live', label: 'Live tail' },
]

interface BrowserProps {
  readonly route: Route
  readonly stream: StreamStats
}

export function RecordBrowser({ route, stream }: BrowserProps) {
  const { params } = route
  const hasFilter = ['key', 'search', 'since'].some((each) => params.has(each))
  const tab = params.get('tab') ?? (hasFilter ? 'search' : 'browse')
  const partition = partitionOf({ route, stream })
  // The same search has the same URL, so each submission is counted.
  const [submissions, setSubmissions] = useState(0)
  const filter = (values: FormData): Params => ({
    tab,
    key: textIn(values, 'key'),
    search: textIn(values, 'search'),
    since: instantIn(values, 'since'),
  })
  return (
    <>
      <Tabs route={{ ...route, params: new URLSearchParams({ tab }) }} tabs={tabs} />
      {tab === 'search' || tab === 'live' ? (
        <div key={`${params}`} onSubmit={() => setSubmissions(submissions + 1)}>
          <Form route={route} button={tab === 'live' ? 'Filter' : 'Search'} paramsOf={filter}>
            {tab === 'live' && <PartitionField route={route} stream={stream} />}
            <TextField label="Exact key" name="key" value={params.get('key') ?? ''} />
            <TextField label="Text in a key, header or body" name="search" value={params.get('search') ?? ''} />
            {tab === 'search' && <TimeField label="Published since" name="since" route={route} />}
          </Form>
          {tab === 'live' ? (
            <LiveTail route={route} partition={partition} />
          ) : (
            hasFilter && <SearchResults key={submissions} route={route} total={stream.messages} />
          )}
        </div>
      ) : (
        <>
          <div class="jumps" key={`${params}`}>
            <Form route={route} button="Jump to time" paramsOf={(values) => ({ time: instantIn(values, 'time') })}>
              <PartitionField route={route} stream={stream} />
              <TimeField label="Time" name="time" route={route} />
            </Form>
            <Form
              route={route}
              button="Jump to offset"
              paramsOf={(values) => ({ partition: String(partition ?? 0), at: String(numberIn(values, 'offset')) })}
            >
              <label>
                {stream.partitions.length > 1 ? `Offset in partition ${partition ?? 0}` : 'Offset'}
                <input type="number" name="offset" min={0} max={Number.MAX_SAFE_INTEGER} required />
              </label>
            </Form>
          </div>
          <StreamMessages key={partition} route={route} stream={stream} partition={partition} />
        </>
      )}
    </>
  )
}

/** The partition that the route names. Undefined for all partitions. */
function partitionOf({ route, stream }: BrowserProps): number | undefined {
  const chosen = Number(route.params.get('partition') || undefined)
  return stream.partitions[chosen] === undefined ? undefined : chosen
}

interface FormProps {
  readonly route: Route
  readonly button: string
  readonly paramsOf: (values: FormData) => Params
  readonly children: ComponentChildren
}

function Form({ route, button, paramsOf, children }: FormProps) {
  return (
    <form
      class="inline"
      onSubmit={(event) => {
        event.preventDefault()
        const values = new FormData(event.currentTarget)
        location.hash = linkTo(route.page, route.name, { partition: textIn(values, 'partition'), ...paramsOf(values) })
      }}
    >
      {children}
      <button type="submit">{button}</button>
    </form>
  )
}

function PartitionField({ route, stream }: BrowserProps) {
  if (stream.partitions.length === 1) return null
  const options = stream.partitions.map((_, each) => [String(each), String(each)] as const)
  const choose = (partition: string): void => {
    location.hash = linkTo(route.page, route.name, {
      ...Object.fromEntries(route.params),
      at: '',
      before: '',
      from: '',
      entry: '',
      partition,
    })
  }
  return (
    <SelectField
      label="Partition"
      name="partition"
      options={[['', 'All'], ...options]}
      value={partitionOf({ route, stream })?.toString()}
      onChange={choose}
    />
  )
}

function TimeField({ label, name, route }: { readonly label: string; readonly name: string; readonly route: Route }) {
  const ms = Date.parse(route.params.get(name) ?? '')
  return (
    <label>
      {label}
      <input
        type="datetime-local"
        step={1}
        max="9999-12-31T00:00"
        name={name}
        defaultValue={ms >= 0 && ms < Date.UTC(9999, 0) ? localTime(new Date(ms)).slice(0, 19) : ''}
      />
    </label>
  )
}

/** Returns the time in a form field as UTC, so that a URL with it shows the same page in every time zone. */
function instantIn(values: FormData, name: string): string | undefined {
  const text = textIn(values, name)
  return text && new Date(text).toISOString()
}
