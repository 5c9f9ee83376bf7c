/** Lists the responders of the cluster by their patterns, with the figures that all members have of their requests. */

import type { Clock } from '../../raft/index.ts'
import type { SortedPaging } from '../../wire/frames/queries.ts'
import { Latencies, rowsOfWideBuckets } from '../../wire/model/management/latencies.ts'
import { addCounts, errorOutcomes, noRequests, Outcome, sumOf } from '../../wire/model/management/request-counts.ts'
import { searching } from '../../wire/model/management/search.ts'
import type {
  MemberRequests,
  RequestFigures,
  ResponderError,
  Service,
  ServiceInstance,
  ServicePage,
  TopicWithoutResponder,
} from '../../wire/model/management/services.ts'
import { userNameOf } from '../../wire/model/permissions/principal.ts'
import { inSlices } from '../base/time-slice.ts'
import { keyFor, topKOf } from '../gateway/queries/listings.ts'
import type { Listener, Machine } from '../machine/index.ts'
import { mostRequested, TOPICS_REPORTED_MAX } from './request-stats.ts'

const INSTANCES_MAX = 100

type Reports = ReadonlyMap<string, MemberRequests | undefined>

interface ServiceSources {
  requests(text: string): Promise<Reports>
  /** Resolves with the addresses of the sessions at this member, in their order. */
  addresses(node: string, sessions: readonly number[]): Promise<readonly (string | undefined)[]>
}

/** The sums of what the members report about one responder or one pattern. */
class Sums {
  readonly #counts = noRequests()
  readonly #latencies = new Latencies()
  #lastError: ResponderError | undefined
  inFlight = 0
  perSecond = 0

  add({ counts, inFlight, latencies, lastError }: MemberRequests['listeners'][number], seconds: number): void {
    addCounts(this.#counts, counts)
    this.#latencies.addRows(latencies ?? rowsOfWideBuckets(counts.buckets))
    if (lastError !== undefined && lastError.ageMs <= (this.#lastError ?? lastError).ageMs) this.#lastError = lastError
    this.inFlight += inFlight
    this.perSecond += sumOf(counts.outcomes) / seconds
  }

  get errors(): number {
    return sumOf(errorOutcomes.map((name) => this.#counts.outcomes[Outcome[name]]!))
  }

  get p99Ms(): number | undefined {
    return this.#latencies.quantileMs(0.99)
  }

  get figures(): RequestFigures {
    const { inFlight, perSecond, p99Ms } = this
    const outcomes = Object.entries(Outcome).map(([name, i]) => [name, this.#counts.outcomes[i]])
    const latencies = p99Ms !== undefined && { p50Ms: this.#latencies.quantileMs(0.5), p99Ms }
    const errors = {
      answeredWithError: this.#counts.errorAnswers,
      ...(this.#lastError && { lastError: this.#lastError }),
    }
    return { inFlight, perSecond, ...Object.fromEntries(outcomes), ...latencies, ...errors }
  }
}

const none = new Sums()

interface Group {
  readonly pattern: string
  readonly listeners: Listener[]
  sums: Sums
}

const sortKeys: Readonly<Record<string, (group: Group) => number>> = {
  name: () => 0,
  instances: ({ listeners }) => listeners.length,
  rate: ({ sums }) => sums.perSecond,
  inFlight: ({ sums }) => sums.inFlight,
  errors: ({ sums }) => sums.errors,
  latency: ({ sums }) => sums.p99Ms ?? 0,
}

/** A pattern whose responders have all ended stays in the list as long as its requests are recent. */
export async function listServices(
  query: SortedPaging,
  machine: Machine,
  members: ServiceSources,
  clock: Clock,
): Promise<ServicePage> {
  const keyOf = keyFor(sortKeys, query.sort ?? 'name')
  const reports = await members.requests(query.search ?? '')
  const groups = new Map<string, Group>()
  const groupOf = (pattern: string) =>
    groups.getOrInsertComputed(pattern, () => ({ pattern, listeners: [], sums: none }))
  const byListener = new Map<number, Sums>()
  for (const report of reports.values()) {
    await inSlices(clock, report?.listeners ?? [], (row) => {
      const group = groupOf(row.pattern)
      if (group.sums === none) group.sums = new Sums()
      const own = byListener.getOrInsertComputed(row.listener, () => new Sums())
      for (const sums of [group.sums, own]) sums.add(row, report!.seconds)
    })
  }
  const fits = searching(query.search)
  await inSlices(clock, machine.sessions.allListeners(), (each) => {
    if (fits(each.pattern)) groupOf(each.pattern).listeners.push(each)
  })
  const selection = topKOf<Group>(query, (a, b) => a.pattern < b.pattern)
  await inSlices(clock, groups.values(), (row) => selection.offer({ row, key: keyOf(row) }))
  const sumsOf = ({ listener }: Listener) => byListener.get(listener) ?? none
  const services: Service[] = []
  await inSlices(clock, selection.take(), ({ row: { pattern, listeners, sums } }) => {
    const shown = listeners.sort((a, b) => sumsOf(b).errors - sumsOf(a).errors).slice(0, INSTANCES_MAX)
    const instances = shown.map((each) => {
      const { name: client = '', user = '' } = machine.sessions.get(each.session) ?? {}
      return { session: each.session, client, user: userNameOf(user), node: each.to.node, ...sumsOf(each).figures }
    })
    services.push({ pattern, instanceCount: listeners.length, instances, ...sums.figures })
  })
  return {
    total: selection.total,
    services: await withAddresses(services, reports, members),
    topicsWithoutResponder: topicsWithoutResponder(reports.values(), machine).slice(0, TOPICS_REPORTED_MAX),
    withoutResponder: sumOf([...reports.values()].map((report) => report?.withoutResponder ?? 0)),
    incomplete: [...reports].flatMap(([node, report]) => (report?.isComplete ? [] : [node])),
  }
}

/** The topics that have no responder now either, the most requested first. */
export function topicsWithoutResponder(
  reports: Iterable<MemberRequests | undefined>,
  { sessions }: Machine,
): TopicWithoutResponder[] {
  return mostRequested([...reports].flatMap((report) => report?.topics ?? []))
    .filter(([topic]) => sessions.listeners(topic).length === 0)
    .map(([topic, requests]) => ({ topic, requests }))
}

/** Asks only the members that have just answered, so that a silent one is not awaited twice. */
async function withAddresses(
  services: readonly Service[],
  reports: Reports,
  members: ServiceSources,
): Promise<Service[]> {
  const addresses = new Map<number, string | undefined>()
  const byNode = Map.groupBy(
    services.flatMap(({ instances }) => instances),
    ({ node }) => node,
  )
  const ask = async ([node, instances]: [string, ServiceInstance[]]) => {
    if (reports.get(node) === undefined) return
    const sessions = [...new Set(instances.map(({ session }) => session))]
    for (const [i, address] of (await members.addresses(node, sessions)).entries()) addresses.set(sessions[i]!, address)
  }
  await Promise.all([...byNode].map(ask))
  const withAddress = (instance: ServiceInstance): ServiceInstance => {
    const address = addresses.get(instance.session)
    return address === undefined ? instance : { ...instance, address }
  }
  return services.map((service) => ({ ...service, instances: service.instances.map(withAddress) }))
}
