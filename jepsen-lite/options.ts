/**
 * The options of a run, with their defaults. They are checked before anything is started. Wrong usage is reported in
 * one sentence (UsageError).
 */
import { workloads as applicationWorkloads } from './application/probe.ts'
import { networks as allNetworks, type NetworkKind } from './cluster/networks.ts'
import type { Nemesis } from './nemesis.ts'
import { type Random, seeded } from './random.ts'
import type { RunSettings } from './run/result.ts'
import type { Workload } from './workload.ts'

export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** The options as they were given on the command line. Omitted options are undefined. */
export interface GivenOptions extends Pick<RunSettings, 'port' | 'balancer' | 'embedded' | 'application'> {
  readonly workload: string
  /**
   * The names of nemeses, separated by commas; `all`: all that this machine can run; `mix`: some of those, chosen by
   * the seed; `none`.
   */
  readonly nemesis: string
  readonly seconds: number
  readonly seed: number
  readonly nodes: number
  readonly concurrency?: number
  readonly rate?: number
  /** The sizes of message bodies: `default` or `mixed`. */
  readonly sizes?: string
  readonly bin: string
  /** The name of the kind of network. Default: proxies. */
  readonly network?: string
  readonly nodeOptions: Readonly<Record<string, unknown>>
  readonly config?: { readonly file: string; readonly options: Readonly<Record<string, unknown>> } | undefined
}

export interface Catalogue {
  readonly workloads: readonly Workload[]
  readonly nemeses: readonly Nemesis[]
  /** The kinds of network to choose from. Default: all. */
  readonly networks?: readonly NetworkKind[]
}

/** The settings of a run, with the workload and the nemeses that they name. */
export interface RunOptions {
  readonly settings: RunSettings
  readonly workload: Workload
  readonly nemeses: readonly Nemesis[]
  /** The nemeses that `all` or `mix` had to leave out. */
  readonly unavailable: readonly { readonly name: string; readonly why: string }[]
  /** The node settings in the file `settings.config`. */
  readonly fileOptions?: Readonly<Record<string, unknown>>
}

/** `--nemesis mix` picks only a few nemeses, so that each injects several faults in a minute. */
const MIX_MIN = 2
const MIX_MAX = 4

export const defaults = {
  workload: 'queue',
  nemesis: 'kill,partition',
  /** The default with `--run`. */
  applicationNemesis: 'kill,partition,clients',
  seconds: 60,
  nodes: 3,
  sizes: 'default',
  network: 'proxies',
} as const

/** Rejects with UsageError if a name is unknown, or if this machine cannot provide the network or a nemesis. */
export async function runOptionsOf(given: GivenOptions, catalogue: Catalogue): Promise<RunOptions> {
  const { workloads, nemeses, networks = allNetworks } = catalogue
  const { port, balancer, embedded, application } = given
  const workload = application ? applicationWorkloads[0] : workloads.find(({ name }) => name === given.workload)
  if (workload === undefined) throw new UsageError(`there is no workload '${given.workload}': see --list`)
  if (embedded && workload.needsSockets)
    throw new UsageError(`the workload '${workload.name}' needs sockets, so it does not run with --embedded`)
  const needsProxies =
    (application && '--run') ||
    (embedded && '--embedded') ||
    (balancer && '--balancer') ||
    (port !== undefined && '--port')
  if (needsProxies && given.network === 'namespaces')
    throw new UsageError(`${needsProxies} needs the network 'proxies'`)
  const network = await chooseNetwork(given.network ?? defaults.network, networks)
  if (workload.usesBucket && network.name !== 'proxies')
    throw new UsageError(
      `the workload '${workload.name}' needs the network 'proxies', since its object store is on loopback`,
    )
  const why = async (nemesis: Nemesis) =>
    nemesis.launch?.objectStore && !workload.usesBucket
      ? "it needs the workload 'offload'"
      : await whyNot(nemesis, network, embedded)
  const chosen =
    given.nemesis === 'mix'
      ? drawMix(await availableOf(nemeses, why), workload, seeded(given.seed, 'mix'))
      : await chooseNemeses(given.nemesis, nemeses, why)
  const { seconds, seed, nodes, bin, nodeOptions, config } = given
  const settings: RunSettings = {
    workload: workload.name,
    nemeses: chosen.map(({ name }) => name),
    seconds,
    seed,
    nodes,
    concurrency: given.concurrency ?? workload.concurrency,
    rate: given.rate ?? workload.rate,
    sizes: chooseSizes(given.sizes ?? defaults.sizes, workload),
    bin,
    network: network.name,
    nodeOptions,
    ...(config !== undefined && { config: config.file }),
    ...(port !== undefined && { port }),
    ...(balancer && { balancer }),
    ...(embedded && { embedded }),
    ...(application && { application }),
  }
  const candidates = given.nemesis === 'all' || given.nemesis === 'mix' ? nemeses : []
  const reasons = await Promise.all(candidates.map(why))
  const unavailable = candidates.flatMap(({ name }, i) => (reasons[i] === undefined ? [] : [{ name, why: reasons[i] }]))
  return { settings, workload, nemeses: chosen, unavailable, fileOptions: config?.options ?? {} }
}

/** Why the nemesis cannot run on this machine and network, with these nodes; undefined if it can. */
export async function whyNot(nemesis: Nemesis, network: NetworkKind, embedded = false): Promise<string | undefined> {
  if (nemesis.needsHosts && !embedded) return 'it needs --embedded'
  if (embedded && nemesis.launch?.shim)
    return "with --embedded, the node's thread does not load the shim for disk faults"
  if (embedded && nemesis.notWithHosts !== undefined) return `with --embedded, ${nemesis.notWithHosts}`
  for (const impairment of nemesis.impairments ?? []) {
    const why = network.cannot(impairment)
    if (why !== undefined) return why
  }
  if (nemesis.launch?.shim && process.platform === 'win32') return 'disk faults are not simulated on Windows'
  return nemesis.unavailable?.()
}

/** Throws UsageError if there is no network of this name. */
export function networkNamed(name: string, networks = allNetworks): NetworkKind {
  const network = networks.find((each) => each.name === name)
  if (network === undefined) throw new UsageError(`there is no network '${name}': see --list`)
  return network
}

async function chooseNetwork(name: string, networks: readonly NetworkKind[]): Promise<NetworkKind> {
  const network = networkNamed(name, networks)
  const why = await network.unavailable()
  if (why !== undefined) throw new UsageError(`the network '${name}' is not available here: ${why}`)
  return network
}

function chooseSizes(sizes: string, { name, hasMixedSizes }: Workload): RunSettings['sizes'] {
  if (sizes !== 'default' && sizes !== 'mixed') throw new UsageError(`--sizes must be default or mixed, not '${sizes}'`)
  if (sizes === 'mixed' && hasMixedSizes !== true) {
    throw new UsageError(`the workload '${name}' has no large bodies, so it does not run with --sizes mixed`)
  }
  return sizes
}

type Why = (nemesis: Nemesis) => Promise<string | undefined>

function drawMix(nemeses: readonly Nemesis[], { immuneTo = [] }: Workload, random: Random): Nemesis[] {
  const fit = nemeses.filter(({ name }) => !immuneTo.includes(name))
  return random.shuffle(fit).slice(0, random.between(MIX_MIN, MIX_MAX))
}

async function chooseNemeses(names: string, nemeses: readonly Nemesis[], why: Why): Promise<Nemesis[]> {
  if (names === 'none') return []
  if (names === 'all') return availableOf(nemeses, why)
  const chosen: Nemesis[] = []
  for (const name of new Set(names.split(',').map((each) => each.trim()))) {
    const nemesis = nemeses.find((each) => each.name === name)
    if (nemesis === undefined) throw new UsageError(`there is no nemesis '${name}': see --list`)
    const reason = await why(nemesis)
    if (reason !== undefined) throw new UsageError(`${name} is not available here: ${reason}`)
    chosen.push(nemesis)
  }
  return chosen
}

async function availableOf(nemeses: readonly Nemesis[], why: Why): Promise<Nemesis[]> {
  const reasons = await Promise.all(nemeses.map(why))
  return nemeses.filter((_, i) => reasons[i] === undefined)
}
