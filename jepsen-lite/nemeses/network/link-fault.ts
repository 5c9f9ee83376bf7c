/**
 * A link fault: one impairment on some link directions for some time. Partitions, delays, stalls and slow links share
 * this code.
 */
import type { EndImpairment, Fault, FaultTarget, Impairment, ImpairmentEffect, Totals } from '../../nemesis.ts'

/** One direction of a link. */
export type LinkDirection = readonly [from: string, to: string]

export interface LinkFaultOptions {
  readonly name: string
  readonly holdMs: number
  readonly impairment: Impairment
  /** Finds the link directions and describes them. Called when the fault begins. */
  readonly find: (
    target: FaultTarget,
  ) => Promise<{ readonly what: string; readonly directions: readonly LinkDirection[] }>
}

export function linkFault({ name, holdMs, impairment, find }: LinkFaultOptions): Fault {
  const ends: EndImpairment[] = []
  return {
    name,
    holdMs,
    async begin(target) {
      const { what, directions } = await find(target)
      await Promise.all(
        directions.map(async ([from, to]) => ends.push(await target.links.impair(from, to, impairment))),
      )
      return { what, done: {} }
    },
    async end() {
      const done = { bytesDropped: 0, bytesDelayed: 0, socketsReset: 0 }
      for (const effect of await Promise.all(ends.map((end) => end()))) {
        done.bytesDropped += effect.bytesDropped
        done.bytesDelayed += effect.bytesDelayed
        done.socketsReset += effect.socketsReset
      }
      return { what: describe(done), done }
    },
  }
}

export function didDelay({ bytesDelayed = 0 }: Totals): string | undefined {
  return bytesDelayed > 0 ? undefined : 'no byte was delayed'
}

/** Returns the links in both directions between each of `some` and each of `others`. */
export function between(some: readonly string[], others: readonly string[]): LinkDirection[] {
  return some.flatMap((one) =>
    others.flatMap((other): LinkDirection[] => [
      [one, other],
      [other, one],
    ]),
  )
}

/** Returns the one-way links from each of `some` to each of `others`. */
export function towards(some: readonly string[], others: readonly string[]): LinkDirection[] {
  return some.flatMap((from) => others.map((to): LinkDirection => [from, to]))
}

export function without(nodes: readonly string[], node: string): string[] {
  return nodes.filter((each) => each !== node)
}

function describe({ bytesDropped, bytesDelayed, socketsReset }: ImpairmentEffect): string {
  const parts = [
    [bytesDropped, 'bytes dropped'],
    [bytesDelayed, 'bytes delayed'],
    [socketsReset, 'sockets reset'],
  ] as const
  const texts = parts.filter(([count]) => count > 0).map(([count, what]) => `${count} ${what}`)
  return texts.join(', ') || 'nothing was lost or delayed'
}
