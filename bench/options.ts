/** The benchmark's command line. */
import { parseArgs } from 'node:util'
import { decimal, integer, split } from './option-values.ts'
import { type FeatureName, featureNames } from './publish-features.ts'

/** The short alias of each workload. */
const aliases = {
  publish: 'W1',
  'publish-consume': 'W2',
  'fan-out': 'W3',
  'request-reply': 'W4',
  'publish-latency': 'W5',
  failover: 'W6',
  'long-backlog': 'W7',
  'catch-up': 'W8',
  soak: 'W9',
  'under-load': 'W10',
  retries: 'W12',
  'mixed-sizes': 'W13',
  memory: 'W14',
  append: 'W15',
  replay: 'W16',
  'long-stream': 'W17',
  kafka: 'W18',
  sqs: 'W19',
  redis: 'W20',
  publishers: 'W21',
  'cold-publish': 'W22',
  partitions: 'W23',
  compaction: 'W24',
  cells: 'W25',
  offload: 'W26',
  jobs: 'W27',
  frameworks: 'W28',
  'large-scripts': 'W29',
  start: 'W30',
  services: 'W31',
  features: 'W32',
  'python-calls': 'W33',
  listeners: 'W34',
} as const

export type WorkloadName = keyof typeof aliases
const workloadNames = Object.keys(aliases) as readonly WorkloadName[]

/** These take so long that they run only if they are named. */
const longWorkloads: readonly WorkloadName[] = [
  'soak',
  'under-load',
  'retries',
  'mixed-sizes',
  'memory',
  'append',
  'replay',
  'long-stream',
  'kafka',
  'sqs',
  'redis',
  'publishers',
  'cold-publish',
  'partitions',
  'compaction',
  'cells',
  'offload',
  'jobs',
  'frameworks',
  'large-scripts',
  'start',
  'services',
  'features',
  'python-calls',
  'listeners',
]

/** The workloads that `under-load` runs at a fixed rate, and `memory` at full rate. */
const loadPaths = ['publish', 'publish-consume'] as const satisfies readonly WorkloadName[]
export type LoadPath = (typeof loadPaths)[number]

/** The workloads that --peers measures. */
export const sharedNames = [
  'publish',
  'publish-consume',
  'fan-out',
  'request-reply',
  'publish-latency',
  'append',
  'replay',
  'publishers',
  'cold-publish',
] as const satisfies readonly WorkloadName[]
export type SharedName = (typeof sharedNames)[number]

/** The workloads that are measured in rounds, each with its peers. Other builds are peers of all of them. */
const protocolPeers = {
  kafka: ['kafka'],
  sqs: ['elasticmq'],
  redis: ['redis', 'redis-everysec'],
  jobs: ['redis', 'redis-everysec'],
  frameworks: ['redis', 'redis-everysec'],
  'large-scripts': ['redis', 'redis-everysec'],
  services: ['nats'],
  features: ['nats', 'rabbitmq', 'redis', 'kafka', 'elasticmq'],
  'python-calls': ['nats', 'rabbitmq'],
  listeners: ['nats', 'nats-sync', 'socket.io'],
} as const
export type ProtocolName = keyof typeof protocolPeers
const protocolNames = Object.keys(protocolPeers) as readonly ProtocolName[]

export function isProtocol(name: WorkloadName): name is ProtocolName {
  return name in protocolPeers
}

/** The workloads that can also run on one node. */
const singleNodeNames: readonly WorkloadName[] = ['features', 'python-calls', 'listeners']

/** The workloads that --slices measures. */
const slicedNames: readonly WorkloadName[] = ['request-reply', 'publish-latency', 'publishers']

export const peerNames = ['nats', 'nats-sync', 'rabbitmq', 'redis', 'redis-everysec'] as const
export type PeerName = (typeof peerNames)[number]

export function isPeer(name: string): name is PeerName {
  return peerNames.some((peer) => peer === name)
}

/** What --peers accepts: a peer, the floor for bytes, or another built checkout of meshmq. */
export type ContenderName = PeerName | 'kafka' | 'elasticmq' | 'socket.io' | 'floor' | `build:${string}`
const contenderChoices = [...peerNames, 'kafka', 'elasticmq', 'socket.io', 'floor', 'build:DIR']

/** The workloads that the floor can run. */
const floorNames: readonly WorkloadName[] = ['publish', 'publish-latency']

/** True if the contender takes part in the workload. */
export function canRun(contender: ContenderName, workload: WorkloadName): boolean {
  if (isProtocol(workload))
    return buildOf(contender) !== undefined || protocolPeers[workload].some((peer) => peer === contender)
  if (contender === 'kafka' || contender === 'elasticmq' || contender === 'socket.io') return false
  if (contender === 'floor') return floorNames.includes(workload)
  if (contender === 'rabbitmq' && (workload === 'append' || workload === 'replay')) return false
  return sharedNames.some((name) => name === workload)
}

/** The checkout that `build:DIR` names. Undefined for other contenders. */
export function buildOf(contender: string): string | undefined {
  return /^build:(.+)$/.exec(contender)?.[1]
}

export interface BenchOptions {
  readonly workloads: readonly WorkloadName[]
  /** Body sizes in bytes. `request-reply` and `failover` have a fixed size. */
  readonly sizes: readonly number[]
  /** The number of runs per row. The result is the median. */
  readonly reps: number
  /** The length of the warm-up of a run, which is not measured. */
  readonly warmUpSeconds: number
  /** The length of the measured part of a run. */
  readonly seconds: number
  /** `publish-consume` and `fan-out`: the messages of a run. Undefined: enough for about `seconds`. */
  readonly messages: number | undefined
  /** The most publishes in flight. */
  readonly window: number
  /** The most bytes of bodies in flight. */
  readonly windowBytes: number
  /** The most bytes of bodies that one run publishes. Each node stores them. */
  readonly runBytes: number
  readonly prefetch: number
  /** `publish-consume`: features of messages and queues, one row for each. */
  readonly features: readonly FeatureName[]
  /** Brokers that run the same workloads, interleaved with meshmq. */
  readonly peers: readonly ContenderName[]
  /** Workloads in rounds: only the loads run whose names, without commas, contain one of these texts. Empty: all. */
  readonly only: readonly string[]
  /** The built checkout whose nodes and SDK are measured. Undefined: this one. */
  readonly build?: string | undefined
  /** All brokers stay up, and each gets this many time slices in a run. Undefined: one runs after the other. */
  readonly slices: number | undefined
  /** In a comparison, each broker is started once and stays up for all runs of all rows. */
  readonly reuse: boolean
  /** The directories of the peers' jars, and of their executables if those are not in the PATH. */
  readonly programs: readonly string[]
  /** meshmq is used through amqplib, too. */
  readonly amqp: boolean
  /** meshmq is used through ioredis, like Redis. */
  readonly redis: boolean
  /** With amqplib, each acknowledgement is for this many messages. */
  readonly ackEvery: number
  /** The directory for the cluster's data during the benchmark. */
  readonly directory: string
  /** The number of nodes of each broker. Only `singleNodeNames` run on one. */
  readonly nodes: number
  /** First of ten ports: three for each node of meshmq. Each peer that runs at the same time has ten more. */
  readonly port: number
  /** The node that publisher and consumer are connected to. */
  readonly on: 'leader' | 'follower'
  /** Nodes (n1, n2, n3) and roles to run under --cpu-prof. */
  readonly profile: readonly string[]
  /** `failover`: how many seconds to publish after the kill. */
  readonly afterSeconds: number
  /** The size of the backlog in `long-backlog`, `catch-up`, `under-load` and the workloads that read streams. Undefined: it depends on the size. */
  readonly backlog: number | undefined
  /** The duration of `soak`, `retries`, and each row of `under-load`. Undefined: the workload's default. */
  readonly minutes: number | undefined
  /** `soak` and `under-load`: percentages of the peak throughput. Empty: the workload's default. */
  readonly loads: readonly number[]
  /** `under-load` and `memory`: the workloads that make the load. */
  readonly like: readonly LoadPath[]
  /** `soak` and `under-load`: messages a second, in place of a percentage of the peak. `mixed-sizes`: small ones. */
  readonly rate: number | undefined
  /** `mixed-sizes`: the body sizes of the other client, one row for each. */
  readonly largeSizes: readonly number[]
  /** `kafka`: the partitions of the topic, with rows for each. */
  readonly partitions: readonly number[]
  /** `partitions`: the number of topics and the partitions of each, with one row for each pair. */
  readonly topics: readonly (readonly [topics: number, partitions: number])[]
  /** `memory`: how long the nodes are idle before and after the load. */
  readonly idleSeconds: number
  /** `soak`: the interval between two kills of a node. */
  readonly killEverySeconds: number
  /** The samples of an earlier `soak`, whose report is printed in place of a measurement. */
  readonly samplesFile: string | undefined
  readonly jsonFile: string | undefined
}

export const defaultWorkloads = workloadNames.filter((name) => !longWorkloads.includes(name))

/** The benchmarks with command lines of their own (main.ts). No workload has such a name. */
export const programNames = [
  'guard',
  'report',
  'backlog',
  'curves',
  'customers',
  'embedding',
  'floor',
  'journal',
  'migrate',
  'mixed-soak',
  'node-memory',
] as const

const usage = `npm run bench [-- WORKLOAD,… [options]]
npm run bench -- ${programNames.join('|')} [arguments]   (see bench/METHOD.md)

Workloads and their aliases (default: all but ${longWorkloads.join(', ')}):
${workloadNames.map((name) => `  ${name.padEnd(17)} ${aliases[name]}`).join('\n')}

Options:
  --size=128,1024   body sizes in bytes
  --reps=3          runs of each row
  --warm-up=2       seconds before the measured part of a run
  --secs=6          seconds of the measured part (features: 0.1, after a warm-up of 0.4)
  --window=1000     the most publishes in flight
  --window-mib=32   the most bytes in flight, which lowers --window for large messages
  --prefetch=2000   of consumers, up to twice the bytes of --window-mib
  --run-mib=1536    a run ends early when it has published this much
  --on=leader       or follower: the node that clients connect to
  --dir=data/bench  data directory, on a real disk
  --port=17101      the first of ten ports
  --build=DIR       measures the nodes and the SDK of another built checkout
  --json=FILE       writes the figures of every run
  --profile=n1,publisher   nodes and roles to run under --cpu-prof (files in DIR/profiles)

Other brokers (${sharedNames.join(', ')}):
  --peers=${peerNames.join(',')}   brokers to run interleaved with meshmq
  --peers=floor     ${floorNames.join(', ')}: a minimal program that only replicates and syncs
  --peers=build:DIR the nodes and the SDK of another built checkout
  --slices=20       ${slicedNames.join(', ')}: all brokers stay up, and each gets 20 slices of 0.5 s (alias: --turns)
  --reuse           starts each broker once for all rows, and not for each run
  --programs=DIR,…  the peers' executables, if they are not in the PATH
  --amqp            uses meshmq through amqplib, too
  --redis           uses meshmq through ioredis, like Redis
  --ack-every=100   with amqplib: messages per acknowledgement

Workloads in rounds (${protocolNames.join(', ')}):
  --peers=kafka,elasticmq,redis,socket.io,build:DIR   servers that take turns with meshmq
  --programs=DIR,…  kafka: Kafka's jars; elasticmq: ElasticMQ's jars
  --only=INCR,lz4   runs only the loads whose names, without commas, contain one of these texts

Single workloads:
  --messages=N      publish-consume, fan-out: messages of a run (default: enough for about --secs); kafka, sqs, jobs, frameworks, large-scripts, python-calls: of a round; cold-publish, partitions, cells, offload; compaction: keys
  --with=plain,key  publish-consume: one row for each feature: ${featureNames.join(', ')}
  --after=12        failover: seconds after the kill
  --backlog=1000000 long-backlog, catch-up, under-load: messages in the backlog (default: at most --run-mib); start: jobs; features: the largest input
  --nodes=3         ${singleNodeNames.join(', ')}: or 1, for meshmq and its peers
  --load=25,50,75   under-load, soak: percent of the peak throughput
  --rate=50000      under-load, soak: messages a second, in place of --load; mixed-sizes (default: 1000)
  --minutes=60      under-load (each row), soak, retries: duration
  --like=${loadPaths.join(',')}   under-load, memory: without a consumer, and with one
  --large=1048576,16777216   mixed-sizes: body sizes of the other client
  --partitions=1,12 kafka: partitions of the topic
  --topics=1x10,1x1000,10000x1   partitions: topics, and partitions of each
  --idle=60         memory: idle seconds before and after the load
  --kill-every=300  soak: seconds between kills
  --samples=FILE    prints the report of an earlier soak, which may have been interrupted`

const definitions = {
  size: { type: 'string', default: '128,1024' },
  reps: { type: 'string', default: '3' },
  'warm-up': { type: 'string' },
  secs: { type: 'string' },
  nodes: { type: 'string', default: '3' },
  messages: { type: 'string' },
  window: { type: 'string', default: '1000' },
  'window-mib': { type: 'string', default: '32' },
  'run-mib': { type: 'string', default: '1536' },
  prefetch: { type: 'string', default: '2000' },
  with: { type: 'string', default: 'plain' },
  peers: { type: 'string', default: '' },
  only: { type: 'string', default: '' },
  slices: { type: 'string' },
  turns: { type: 'string' },
  reuse: { type: 'boolean', default: false },
  programs: { type: 'string', default: '' },
  amqp: { type: 'boolean', default: false },
  redis: { type: 'boolean', default: false },
  'ack-every': { type: 'string', default: '100' },
  build: { type: 'string' },
  dir: { type: 'string' },
  port: { type: 'string', default: '17101' },
  on: { type: 'string', default: 'leader' },
  profile: { type: 'string', default: '' },
  after: { type: 'string', default: '12' },
  backlog: { type: 'string' },
  minutes: { type: 'string' },
  load: { type: 'string', default: '' },
  like: { type: 'string', default: loadPaths.join(',') },
  rate: { type: 'string' },
  partitions: { type: 'string', default: '1,12' },
  topics: { type: 'string', default: '1x10,1x1000,10000x1' },
  large: { type: 'string', default: '1048576,16777216' },
  idle: { type: 'string', default: '60' },
  'kill-every': { type: 'string', default: '300' },
  samples: { type: 'string' },
  json: { type: 'string' },
  help: { type: 'boolean', default: false },
} as const

/** Returns undefined if help was requested, which is then printed. Throws on unknown options. */
export function parseBenchOptions(args: readonly string[], defaultDirectory: string): BenchOptions | undefined {
  const { values, positionals } = parseArgs({ args: [...args], options: definitions, allowPositionals: true })
  if (values.help) {
    process.stdout.write(`${usage}\n`)
    return undefined
  }
  if (values.on !== 'leader' && values.on !== 'follower') throw new Error('--on must be leader or follower')
  const { amqp, redis } = values
  if (amqp && redis) throw new Error('choose --amqp or --redis')
  const peers = split(values.peers).map(contenderName)
  const compares = amqp || redis || peers.length > 0
  const slicesText = values.slices ?? values.turns
  const slices = slicesText === undefined ? undefined : integer('slices', slicesText)
  if (slices !== undefined && peers.length === 0) throw new Error('--slices compares brokers: add --peers')
  const known: readonly WorkloadName[] = slices !== undefined ? slicedNames : compares ? sharedNames : workloadNames
  const defaults = compares ? known : defaultWorkloads
  const workloads = positionals.length === 0 ? defaults : positionals.flatMap(split).map(workloadName)
  const unknown = workloads.find((name) => !known.includes(name) && !isProtocol(name))
  if (unknown !== undefined) {
    const problem = slices === undefined ? 'is for the SDK of meshmq' : 'does not run in time slices'
    throw new Error(`${unknown} ${problem}: choose from ${known.join(', ')}`)
  }
  const idle = peers.find((peer) => !workloads.some((name) => canRun(peer, name)))
  if (idle !== undefined) {
    const its = workloadNames.filter((name) => canRun(idle, name))
    throw new Error(`${idle} runs none of these workloads: choose from ${its.join(', ')}`)
  }
  if (values.reuse && workloads.includes('cold-publish'))
    throw new Error('cold-publish needs a new cluster for each run: leave out --reuse')
  const features = nonEmptyList('with', values.with).map(featureName)
  // Only the SDK sends the options of messages and queues. The others would run plain messages under the feature's
  // name.
  if (compares && features.some((name) => name !== 'plain'))
    throw new Error('--with is for the SDK of meshmq: leave out --peers, --amqp and --redis')
  const isFeatures = workloads.every((name) => name === 'features')
  const runsOnOne = workloads.every((name) => singleNodeNames.includes(name))
  if (values.nodes !== '3' && !(values.nodes === '1' && runsOnOne))
    throw new Error(`--nodes must be 3, or 1 for the workloads ${singleNodeNames.join(', ')}`)
  return {
    workloads,
    nodes: Number(values.nodes),
    sizes: nonEmptyList('size', values.size).map((text) => integer('size', text)),
    reps: integer('reps', values.reps),
    // The workload `features` has so many rows that each gets only a fraction of a second.
    warmUpSeconds: isFeatures
      ? decimal('warm-up', values['warm-up'] ?? '0.4')
      : integer('warm-up', values['warm-up'] ?? '2', 0),
    seconds: isFeatures ? decimal('secs', values.secs ?? '0.1') : integer('secs', values.secs ?? '6'),
    messages: values.messages === undefined ? undefined : integer('messages', values.messages),
    window: integer('window', values.window),
    windowBytes: integer('window-mib', values['window-mib']) * 2 ** 20,
    runBytes: integer('run-mib', values['run-mib']) * 2 ** 20,
    prefetch: integer('prefetch', values.prefetch),
    features,
    peers,
    only: split(values.only),
    build: values.build,
    slices,
    reuse: values.reuse,
    programs: split(values.programs),
    amqp,
    redis,
    ackEvery: integer('ack-every', values['ack-every']),
    directory: values.dir ?? defaultDirectory,
    port: integer('port', values.port),
    on: values.on,
    profile: split(values.profile),
    afterSeconds: integer('after', values.after),
    backlog: values.backlog === undefined ? undefined : integer('backlog', values.backlog),
    minutes: values.minutes === undefined ? undefined : integer('minutes', values.minutes),
    like: nonEmptyList('like', values.like).map(loadPath),
    loads: split(values.load).map((text) => integer('load', text)),
    rate: values.rate === undefined ? undefined : integer('rate', values.rate),
    partitions: nonEmptyList('partitions', values.partitions).map((text) => integer('partitions', text)),
    topics: nonEmptyList('topics', values.topics).map(topicsOf),
    largeSizes: nonEmptyList('large', values.large).map((text) => integer('large', text)),
    idleSeconds: integer('idle', values.idle, 0),
    killEverySeconds: integer('kill-every', values['kill-every']),
    samplesFile: values.samples,
    jsonFile: values.json,
  }
}

/** Rejects an empty list, with which the benchmark would measure nothing and succeed. */
function nonEmptyList(option: string, text: string): string[] {
  const parts = split(text)
  if (parts.length === 0) throw new Error(`--${option} is empty`)
  return parts
}

/** `text` is a name or an alias, in upper or lower case. */
function findWorkload<T extends WorkloadName>(names: readonly T[], text: string): T | undefined {
  return names.find((name) => name === text.toLowerCase() || aliases[name] === text.toUpperCase())
}

function workloadName(text: string): WorkloadName {
  const name = findWorkload(workloadNames, text)
  if (name === undefined) throw new Error(`there is no workload '${text}': choose from ${workloadNames.join(', ')}`)
  return name
}

function contenderName(text: string): ContenderName {
  if (contenderChoices.includes(text) || buildOf(text) !== undefined) return text as ContenderName
  throw new Error(`--peers: there is no '${text}': choose from ${contenderChoices.join(', ')}`)
}

function loadPath(text: string): LoadPath {
  const name = findWorkload(loadPaths, text)
  if (name === undefined) throw new Error(`--like: choose from ${loadPaths.join(', ')}, not '${text}'`)
  return name
}

function topicsOf(text: string): [topics: number, partitions: number] {
  const parts = text.split('x')
  if (parts.length !== 2) throw new Error(`--topics: '${text}' must have the form TOPICSxPARTITIONS`)
  return [integer('topics', parts[0]!), integer('topics', parts[1]!)]
}

function featureName(text: string): FeatureName {
  const name = featureNames.find((candidate) => candidate === text)
  if (name === undefined) throw new Error(`--with: there is no '${text}': choose from ${featureNames.join(', ')}`)
  return name
}
