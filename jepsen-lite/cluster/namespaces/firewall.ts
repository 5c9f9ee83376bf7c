/**
 * The packet filter of one node's namespace. Each impairment has its own table. Tables are independent, and a packet
 * must pass all of them. The counters count packets, with headers and retransmissions.
 */
import { type Impairment, type ImpairmentEffect, resetting } from '../../nemesis.ts'
import { inside, runTool } from './commands.ts'

/** One direction of a link, as this namespace sees its packets: incoming or outgoing. */
export interface FilteredDirection {
  readonly hook: 'input' | 'output'
  readonly source: string
  readonly destination: string
}

/** Impairments that delay data. The filter drops packets, and TCP sends them again later. */
const held: ReadonlySet<Impairment['type']> = new Set(['stall', 'rate'])

/** The order of the tables, as nft priorities. Rules that drop a packet come before rules that reject it. */
const PRIORITIES: Readonly<Record<Impairment['type'], number>> = {
  blackhole: -3,
  stall: -2,
  reset: -1,
  refuse: -1,
  rate: 0,
  delay: 0,
}

/** The burst size of a rate limit. It lets one full-size packet pass, however low the rate is. */
const BURST_BYTES = 1_500

/** Why the packet filter cannot do this impairment; undefined if it can. */
export function cannotFilter(type: Impairment['type']): string | undefined {
  return type === 'delay' ? 'a packet filter can drop packets but not delay them: use --network proxies' : undefined
}

interface Listed {
  readonly nftables: readonly { readonly rule?: { readonly expr: readonly { readonly counter?: Counter }[] } }[]
}

interface Counter {
  readonly packets: number
  readonly bytes: number
}

export class Firewall {
  readonly #nft: readonly string[]
  /** Serializes the changes to the packet filter. */
  #busy: Promise<unknown> = Promise.resolve()

  constructor(namespace: string) {
    this.#nft = [...inside(namespace), 'nft']
  }

  /** Resolves when the impairment is active. */
  add(name: string, direction: FilteredDirection, impairment: Impairment): Promise<void> {
    return this.#exclusive(async () => {
      await runTool([...this.#nft, '-f', '-'], tableOf(name, direction, impairment))
    })
  }

  /** Ends the impairment and resolves with its effect. */
  remove(name: string, { type }: Impairment): Promise<ImpairmentEffect> {
    return this.#exclusive(async () => {
      const listed = JSON.parse(await runTool([...this.#nft, '-j', 'list', 'table', 'inet', name])) as Listed
      await runTool([...this.#nft, 'delete', 'table', 'inet', name])
      return effectOf(type, listed)
    })
  }

  #exclusive<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#busy.then(work)
    this.#busy = done.catch(() => {})
    return done
  }
}

/** Returns an impairment's rules as an nftables table. nft applies the table atomically. */
function tableOf(name: string, { hook, source, destination }: FilteredDirection, impairment: Impairment): string {
  const other = hook === 'input' ? 'output' : 'input'
  const forward = `ip saddr ${source} ip daddr ${destination}`
  const backward = `ip saddr ${destination} ip daddr ${source}`
  const verdict = verdictOf(impairment)
  const priority = PRIORITIES[impairment.type]
  const chains = [chainOf(hook, priority, `${forward} ${verdict}`)]
  // A sender gets its reset at once. The same rule in the reverse direction resets the other end when it sends first.
  if (resetting.has(impairment.type)) chains.push(chainOf(other, priority, `${backward} ${verdict}`))
  return `table inet ${name} {\n${chains.join('\n')}\n}\n`
}

function chainOf(hook: string, priority: number, rule: string): string {
  return `chain ${hook} { type filter hook ${hook} priority ${priority}; policy accept; ${rule}; }`
}

function verdictOf(impairment: Impairment): string {
  switch (impairment.type) {
    case 'blackhole':
    case 'stall':
      return 'counter drop'
    case 'reset':
    case 'refuse':
      // RST packets must pass, or the other end would not notice the reset.
      return 'tcp flags & rst == 0 counter reject with tcp reset'
    case 'rate':
      return `limit rate over ${impairment.bytesPerSecond} bytes/second burst ${BURST_BYTES} bytes counter drop`
    case 'delay':
      throw new Error(cannotFilter('delay'))
  }
}

function effectOf(type: Impairment['type'], { nftables }: Listed): ImpairmentEffect {
  const counters = nftables.flatMap(({ rule }) => (rule?.expr ?? []).flatMap(({ counter }) => counter ?? []))
  const bytes = counters.reduce((sum, counter) => sum + counter.bytes, 0)
  const packets = counters.reduce((sum, counter) => sum + counter.packets, 0)
  return {
    bytesDropped: held.has(type) ? 0 : bytes,
    bytesDelayed: held.has(type) ? bytes : 0,
    socketsReset: resetting.has(type) ? packets : 0,
  }
}
