/** Queries about virtual hosts. */
import type { VirtualHostContents, VirtualHostRow } from '../../../wire/frames/queries.ts'
import { decodeName } from '../../../wire/model/name-escape.ts'
import { prefixIn, prefixOf } from '../../../wire/model/virtual-host.ts'
import { Tally } from '../base/tally.ts'
import { protectionOf } from '../state/protection.ts'
import type { State } from '../state/state.ts'

/** The description of a virtual host lists at most this many queues, and as many streams and exchanges. */
const NAMES_MAX = 1_000

/** The names of the virtual hosts other than `/`, sorted. */
export function virtualHostNames({ exchanges }: State): string[] {
  return [...exchanges.virtualHosts].map(decodeName).sort()
}

export function virtualHostRows(state: State): VirtualHostRow[] {
  const { virtualHosts, virtualHostMetadata } = state.exchanges
  const [queues, exchanges] = [new Tally(), new Tally()]
  for (const name of [...state.queues.keys(), ...state.streams.keys()])
    queues.add(prefixIn(name, virtualHosts) ?? '', 1)
  for (const { name } of state.exchanges.declared) exchanges.add(prefixIn(name, virtualHosts) ?? '', 1)
  return virtualHostNames(state).map((name) => {
    const prefix = prefixOf(name)
    return {
      name,
      prefix,
      queues: queues.of(prefix),
      exchanges: exchanges.of(prefix),
      ...virtualHostMetadata.get(name),
    }
  })
}

export function contentsOf(state: State, name: string): VirtualHostContents | undefined {
  const prefix = prefixOf(name)
  if (!state.exchanges.virtualHosts.has(prefix)) return undefined
  const isInside = (each: { readonly name: string }) => each.name.startsWith(`${prefix}.`)
  const queues = [...state.queues.values()].filter((each) => each.owner === undefined && isInside(each))
  // List dead-letter queues last. Such a queue can be deleted only after the queues that send dead letters to it.
  queues.sort((a, b) => a.deadLetterOf - b.deadLetterOf)
  const exchanges = [...state.exchanges.declared].filter(isInside)
  const names = (all: readonly { readonly name: string }[]) => all.slice(0, NAMES_MAX).map((each) => each.name)
  const streams = [...state.streams.values()].filter(isInside)
  const covered = [...queues, ...streams].find((each) => protectionOf(state, each) !== undefined)
  const obstacle = covered === undefined ? obstacleOf(state, prefix) : protectionOf(state, covered)!.message
  const total = queues.length + streams.length + exchanges.length
  return {
    queues: names(queues),
    ...(streams.length > 0 && { streams: names(streams) }),
    exchanges: names(exchanges),
    total,
    ...(obstacle !== undefined && { obstacle }),
  }
}

function obstacleOf({ queues, streams, exchanges, overrides }: State, prefix: string): string | undefined {
  const escaped = [...queues.values(), ...streams.values(), ...exchanges.declared].find(({ name }) =>
    name.startsWith(`${prefix}%2E`),
  )
  if (escaped !== undefined)
    return `'${escaped.name}' belongs to '/', whose clients would no longer find it; delete it first`
  const isInside = (name: unknown) => typeof name === 'string' && name.startsWith(`${prefix}.`)
  const override = [...overrides].find(({ settings }) => isInside(settings.deadLetter))
  if (override !== undefined)
    return `the override for '${override.pattern}' sends dead letters to one of its queues; unset it first`
  const source = [...queues.values()].find(({ name, settings }) => !isInside(name) && isInside(settings.deadLetter))
  return source && `the queue '${source.name}' sends its dead letters to one of its queues; change that first`
}
