/** Queries about virtual hosts. */
import type { VirtualHostContents, VirtualHostRow } from '../../../wire/frames/session.ts'
import { decodeName } from '../../../wire/model/name-escape.ts'
import { prefixIn, prefixOf } from '../../../wire/model/virtual-host.ts'
import { Tally } from '../base/tally.ts'
import type { State } from '../state/state.ts'

/** The maximum number of queues, and of exchanges, that `contentsOf` names. */
const NAMES_MAX = 1_000

/** The names of the virtual hosts other than `/`, sorted. */
export function virtualHostNames({ exchanges }: State): string[] {
  return [...exchanges.virtualHosts].map(decodeName).sort()
}

export function virtualHostRows(state: State): VirtualHostRow[] {
  const { virtualHosts } = state.exchanges
  const [queues, exchanges] = [new Tally(), new Tally()]
  for (const name of state.queues.keys()) queues.add(prefixIn(name, virtualHosts) ?? '', 1)
  for (const { name } of state.exchanges.declared) exchanges.add(prefixIn(name, virtualHosts) ?? '', 1)
  return virtualHostNames(state).map((name) => {
    const prefix = prefixOf(name)
    return { name, prefix, queues: queues.of(prefix), exchanges: exchanges.of(prefix) }
  })
}

/** Undefined: there is no such virtual host. */
export function contentsOf(state: State, name: string): VirtualHostContents | undefined {
  const prefix = prefixOf(name)
  if (!state.exchanges.virtualHosts.has(prefix)) return undefined
  // The removal would fail anyway, so nothing is to be deleted for it.
  const isEscaped = (each: { readonly name: string }) => each.name.startsWith(`${prefix}%2E`)
  if ([...state.queues.values(), ...state.exchanges.declared].some(isEscaped))
    return { queues: [], exchanges: [], total: 0 }
  const isInside = (each: { readonly name: string }) => each.name.startsWith(`${prefix}.`)
  const queues = [...state.queues.values()].filter((each) => each.owner === undefined && isInside(each))
  // A queue can be deleted only after those whose dead letters it gets.
  queues.sort((a, b) => a.deadLetterOf - b.deadLetterOf)
  const exchanges = [...state.exchanges.declared].filter(isInside)
  const names = (all: readonly { readonly name: string }[]) => all.slice(0, NAMES_MAX).map((each) => each.name)
  return { queues: names(queues), exchanges: names(exchanges), total: queues.length + exchanges.length }
}
