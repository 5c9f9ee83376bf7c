/** The patterns that have responders, with their instances, and the rates, latencies and errors of their requests. */

import type { RequestFigures, Service } from '../../client/browser.ts'
import { errorOutcomes, errorsOf } from '../../wire/model/management/request-counts.ts'
import { count, counted, latency, rate } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, List, listOptions, Pager, Search } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { changeParams, type Route } from '../route.ts'
import { useClient } from '../session.ts'

const sorts = ['name', 'instances', 'rate', 'inFlight', 'errors', 'latency'] as const

const LATENCY =
  'of the time until the reply, or until the first chunk of a stream. An estimate; unknown without replies'

const columns: readonly Column[] = [
  { label: 'Pattern', sort: 'name' },
  { label: 'Instances', sort: 'instances', isNumber: true, isMinor: true, title: 'Connected responders' },
  { label: 'Requests/s', sort: 'rate', isNumber: true, title: 'Ended requests, with any outcome' },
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
          {value.withoutResponder > 0 && (
            <p class="notice">{counted(value.withoutResponder, 'request')} found no responder in the last minute.</p>
          )}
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
      {isOpen &&
        instances.map((instance) => (
          <tr class="nested">
            <td class="name">
              {instance.client || <span class="quiet">without a name</span>}
              <div class="quiet">
                {instance.user && `${instance.user} `}at {instance.node}, session {instance.session}
              </div>
            </td>
            <td class="minor" />
            <Figures figures={instance} />
          </tr>
        ))}
      {isOpen && instances.length < instanceCount && (
        <tr class="nested">
          <td class="quiet">and {count(instanceCount - instances.length)} more, with no more errors than these</td>
        </tr>
      )}
    </>
  )
}

function Figures({ figures }: { readonly figures: RequestFigures }) {
  const errors = errorsOf(figures)
  return (
    <>
      <td class="number">{rate(figures.perSecond)}</td>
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
      </td>
    </>
  )
}
