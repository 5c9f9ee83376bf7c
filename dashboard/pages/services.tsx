/** The patterns that have responders, with their instances, and the rates, latencies and errors of their requests. */

import type { RequestFigures, Service, ServicePage } from '../../client/browser.ts'
import { errorOutcomes, errorsOf } from '../../wire/model/management/request-counts.ts'
import { responderErrorText } from '../../wire/model/management/services.ts'
import { count, counted, duration, latency, rate } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, List, listOptions, Pager, Search } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { changeParams, linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'

const sorts = ['name', 'instances', 'rate', 'inFlight', 'errors', 'latency'] as const

/** The number of topics without a responder that are shown. */
const TOPICS_SHOWN = 10

const LATENCY = 'of the time until the reply, or until the first chunk of a stream. Within 5 %; unknown without replies'

const columns: readonly Column[] = [
  { label: 'Pattern', sort: 'name' },
  { label: 'Instances', sort: 'instances', isNumber: true, isMinor: true, title: 'Connected responders' },
  { label: 'Requests/s', sort: 'rate', isNumber: true, isMinor: true, title: 'Ended requests, with any outcome' },
  { label: 'In flight', sort: 'inFlight', isNumber: true, isMinor: true, title: 'Open requests and streams' },
  { label: 'p50', isNumber: true, isMinor: true, title: `The median ${LATENCY}` },
  { label: 'p99', sort: 'latency', isNumber: true, title: `The 99th percentile ${LATENCY}` },
  {
    label: 'Errors',
    sort: 'errors',
    isNumber: true,
    title: 'Requests that failed, timed out, or were declined or lost. An error with a code and data is an answer',
  },
]

export function Services({ route }: PageProps) {
  const { admin } = useClient()
  const options = listOptions(route, sorts)
  const { value, error } = usePoll(() => admin.services(options), 2 * SECOND, JSON.stringify(options))
  return (
    <>
      <div class="title">
        <h1>Services</h1>
        <Search route={route} label="Search patterns" />
      </div>
      <Failure error={error} />
      {value !== undefined && (
        <>
          {value.incomplete.length > 0 && (
            <p class="notice bad" role="alert">
              The figures are incomplete: requests of the clients of {value.incomplete.join(', ')} are missing.
            </p>
          )}
          <WithoutResponder page={value} />
          {value.total > 0 && <p class="quiet">The figures cover about the last minute.</p>}
          <List route={route} columns={columns} sort={options.sort} descending={options.descending}>
            {value.services.map((service) => (
              <ServiceRows key={service.pattern} service={service} route={route} />
            ))}
          </List>
          {value.total === 0 && (
            <Nothing>
              {options.search === ''
                ? 'There are no services. A client that calls respond appears here, under its topic or pattern.'
                : 'No service matches.'}
            </Nothing>
          )}
          <Pager route={route} offset={options.offset} total={value.total} />
        </>
      )}
    </>
  )
}

function WithoutResponder({ page }: { readonly page: ServicePage }) {
  const { withoutResponder, topicsWithoutResponder: topics = [] } = page
  if (withoutResponder === 0) return null
  return (
    <section class="notice" aria-label="Topics without a responder">
      {counted(withoutResponder, 'request')} found no responder in the last minute.
      {topics.length > 0 && ' These topics still have none:'}
      {topics.length > 0 && (
        <ul>
          {topics.slice(0, TOPICS_SHOWN).map(({ topic, requests }) => (
            <li key={topic}>
              <strong>{topic}</strong>: {counted(requests, 'request')}
            </li>
          ))}
          {topics.length > TOPICS_SHOWN && <li>and rarer ones, which a search finds</li>}
        </ul>
      )}
    </section>
  )
}

/** The row of a service. The service that the URL's parameter `open` names is followed by its instances. */
function ServiceRows({ service, route }: { readonly service: Service; readonly route: Route }) {
  const { pattern, instanceCount, instances } = service
  const isOpen = route.params.get('open') === pattern
  return (
    <>
      <tr>
        <td class="name">
          {instanceCount === 0 ? (
            <>
              {pattern} <span class="badge warning">no responder</span>
            </>
          ) : (
            <button
              type="button"
              class="disclosure"
              aria-expanded={isOpen}
              onClick={() => changeParams(route, { open: isOpen ? undefined : pattern })}
            >
              {pattern}
            </button>
          )}
        </td>
        <td class="number minor">{count(instanceCount)}</td>
        <Figures figures={service} />
      </tr>
      {!(isOpen && instances.some(({ lastError }) => lastError !== undefined)) && <LastError figures={service} />}
      {isOpen &&
        instances.map((instance) => (
          <>
            <tr class="nested">
              <td class="name">
                <a href={linkTo('connections', undefined, { search: instance.session })} title="Show its connection">
                  {instance.client || instance.address || 'without a name'}
                </a>
                <div class="quiet">
                  {instance.user && `${instance.user} `}
                  {instance.client && instance.address && `from ${instance.address} `}at {instance.node}
                </div>
              </td>
              <td class="minor" />
              <Figures figures={instance} />
            </tr>
            <LastError figures={instance} />
          </>
        ))}
      {isOpen && instances.length < instanceCount && (
        <tr class="nested">
          <td class="quiet">and {count(instanceCount - instances.length)} more, with no more errors than these</td>
        </tr>
      )}
    </>
  )
}

function LastError({ figures: { lastError } }: { readonly figures: RequestFigures }) {
  if (lastError === undefined) return null
  return (
    <tr class="nested">
      <td class="name" colSpan={columns.length}>
        <span class="bad">{responderErrorText(lastError)}</span>
        <div class="quiet">
          The latest error, {duration(lastError.ageMs)} ago, for {lastError.topic}
        </div>
      </td>
    </tr>
  )
}

function Figures({ figures }: { readonly figures: RequestFigures }) {
  const errors = errorsOf(figures)
  return (
    <>
      <td class="number minor">{rate(figures.perSecond)}</td>
      <td class="number minor">{count(figures.inFlight)}</td>
      <td class="number minor">{latency(figures.p50Ms)}</td>
      <td class="number">{latency(figures.p99Ms)}</td>
      <td class="number">
        <span class={errors > 0 ? 'bad' : undefined}>{count(errors)}</span>
        {errorOutcomes
          .filter((name) => figures[name] > 0)
          .map((name) => (
            <div key={name} class="quiet">
              {count(figures[name])} {name}
            </div>
          ))}
        {Boolean(figures.answeredWithError) && (
          <div class="quiet" title="Errors with a code and data. They are answers, and no fault of the service">
            {counted(figures.answeredWithError!, 'error answer')}
          </div>
        )}
      </td>
    </>
  )
}
