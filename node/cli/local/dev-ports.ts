/** The ports of the cluster that `meshmq dev` starts. All of them are checked before the first node starts. */

import { createServer } from 'node:net'
import { MeshError } from '../../../wire/errors.ts'
import type { AdapterList } from '../../adapters/shared/adapter.ts'
import { kebabCase } from '../../base/option-names.ts'
import { printNote } from '../io/output.ts'

export const DEFAULT_PORT = 7101

/** The main ports of a development cluster: one for each of the `nodes`, counting up from `port`. */
export interface DevPorts {
  readonly port: number
  readonly nodes: number
}

/** The port flags of `meshmq dev`. An adapter's flags `--NAME` and `--NAME-port` appear as `NAME` and `NAMEPort`. */
export interface DevPortFlags extends DevPorts {
  readonly [adapterFlag: string]: unknown
}

export async function refuseUsedPorts({ port, nodes }: DevPorts): Promise<void> {
  const problem = await findProblem(port, nodes)
  if (problem !== undefined) throw new MeshError('Precondition', `${problem}: choose others with --port`)
}

/**
 * Chooses the adapters that `meshmq dev` opens, and returns the first node's port for each, by adapter name. Throws
 * MeshError `Precondition` if a flag requests an adapter whose ports cannot be used.
 *
 * An adapter with `isDevDefault` needs no flag if the cluster runs on its default port. It is skipped with a note if
 * its ports are taken, for example by another broker.
 */
export async function chooseAdapterPorts(flags: DevPortFlags, adapters: AdapterList): Promise<Map<string, number>> {
  const { nodes, port } = flags
  const portFlagOf = (name: string) => flags[`${name}Port`] as number | undefined
  const hasFlag = (name: string) => flags[name] === true || portFlagOf(name) !== undefined
  const needed = Object.entries(adapters).map(([name, { needs }]) => hasFlag(name) && needs)
  const isRequested = (name: string) => hasFlag(name) || needed.includes(name)
  const isImplied = (name: string) => !isRequested(name) && adapters[name]!.isDevDefault && port === DEFAULT_PORT
  const names = Object.keys(adapters)
  const chosen = new Map<string, number>()
  for (const name of [...names.filter(isRequested), ...names.filter(isImplied)]) {
    const { defaultPort, protocol } = adapters[name]!
    const first = portFlagOf(name) ?? defaultPort
    const problem = findOverlap(first, nodes, [port, ...chosen.values()]) ?? (await findProblem(first, nodes))
    const advice = `choose others with --${kebabCase(name)}-port`
    if (problem === undefined) chosen.set(name, first)
    else if (isRequested(name)) throw new MeshError('Precondition', `${problem}: ${advice}`)
    else printNote(`no ${protocol}, because ${problem}: ${advice}`)
  }
  return chosen
}

/** Returns an error text if two port ranges overlap. `first` and each of `others` begin a range of `count` ports. */
function findOverlap(first: number, count: number, others: readonly number[]): string | undefined {
  const other = others.find((each) => Math.abs(each - first) < count)
  return other === undefined ? undefined : `port ${Math.max(first, other)} would be used twice`
}

async function findProblem(first: number, count: number): Promise<string | undefined> {
  for (let port = first; port < first + count; port++) {
    const problem = await problemOf(port)
    if (problem !== undefined) return `port ${port} ${problem}`
  }
  return undefined
}

async function problemOf(port: number): Promise<string | undefined> {
  const probe = createServer()
  const problem = await new Promise<string | undefined>((resolve) => {
    probe.once('error', ({ code }: NodeJS.ErrnoException) => {
      resolve(code === 'EADDRINUSE' ? 'is in use' : `cannot be listened on (${code})`)
    })
    probe.listen(port, '127.0.0.1', () => resolve(undefined))
  })
  if (problem === undefined) await new Promise((resolve) => probe.close(resolve))
  return problem
}
