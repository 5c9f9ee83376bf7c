/** The benchmark's command line. */
import { parseArgs } from 'node:util'
import { type FeatureName, featureNames } from './features.ts'
import { integer, split } from './option-values.ts'

export const workloadNames = ['W1', 'W2', 'W3', 'W4', 'W5', 'W6', 'W7', 'W8', 'W9', 'W10', 'W11', 'W12'] as const
export type WorkloadName = (typeof workloadNames)[number]

/** These take so long that they run only if they are asked for. */
const longWorkloads: readonly WorkloadName[] = ['W9', 'W10', 'W11', 'W12']

/** The workloads that W10 measures under load. */
export const loadPaths = ['W1', 'W2'] as const satisfies readonly WorkloadName[]
export type LoadPath = (typeof loadPaths)[number]

/** The workloads that --peers measures. */
export const sharedNames = ['W1', 'W2', 'W3', 'W4', 'W5'] as const satisfies readonly WorkloadName[]
export type SharedName = (typeof sharedNames)[number]

/** The workloads that --turns measures. */
const turnNames: readonly WorkloadName[] = ['W4', 'W5']

export const peerNames = ['nats', 'rabbitmq', 'redis', 'redis-everysec'] as const
export type PeerName = (typeof peerNames)[number]

export interface BenchOptions {
  readonly workloads: readonly WorkloadName[]
  /** Body sizes, bytes (W1, W2, W3, W5). */
  readonly sizes: readonly number[]
  /** The number of runs per row. The result is the median. */
  readonly reps: number
  /** The length of the warm-up of a run, which is not measured. */
  readonly warmUpSeconds: number
  /** The length of the measured part of a run. */
  readonly seconds: number
  /** W2 and W3: the number of messages of a run. Undefined: as many as about `seconds` take. */
  readonly messages: number | undefined
  /** Publishes in flight (W1, W2, W3). */
  readonly window: number
  readonly prefetch: number
  /** W2: features of messages and queues, each with a row of its own. */
  readonly features: readonly FeatureName[]
  /** Brokers that run the same workloads in turns with meshmq. */
  readonly peers: readonly PeerName[]
  /** All brokers run at the same time, and each takes this many short turns in a run. Undefined: one runs after the other. */
  readonly turns: number | undefined
  /** Where the peers' programs are, if they are not in the PATH. */
  readonly programs: string | undefined
  /** meshmq is used through amqplib, too. */
  readonly amqp: boolean
  /** With amqplib, each acknowledgement is for this many messages. */
  readonly ackEvery: number
  /** The directory for the cluster's data during the benchmark. */
  readonly directory: string
  /** First of ten ports: two for each node of meshmq, and up to ten for a peer. With `turns`, each peer has ten more. */
  readonly port: number
  /** The node that publisher and consumer are connected to (W1, W2, W3, W5). */
  readonly on: 'leader' | 'follower'
  /** Nodes (n1, n2, n3) and roles to run under --cpu-prof. */
  readonly profile: readonly string[]
  /** W6: how many seconds to publish after the kill. */
  readonly afterSeconds: number
  /** Messages that nobody consumes (W7), that a node misses (W8), or that are read meanwhile (W10). */
  readonly backlog: number
  /** W9, and each row of W10: how long it lasts, if not as long as usual. */
  readonly minutes: number | undefined
  /** W9 and W10: shares of the peak, in percent, if not the usual ones. */
  readonly loads: readonly number[]
  /** W10: the workloads whose way it measures. */
  readonly like: readonly LoadPath[]
  /** W9 and W10: messages a second, in place of a share of the peak. */
  readonly rate: number | undefined
  /** W9: a node is killed once in this time. */
  readonly killEverySeconds: number
  /** The file of an earlier run of W9, whose result is printed in place of a measurement. */
  readonly samplesFile: string | undefined
  readonly jsonFile: string | undefined
}

export const defaultWorkloads = workloadNames.filter((name) => !longWorkloads.includes(name))

const usage = `npm run bench [-- W1,W2,… [options]]    (default: all of ${defaultWorkloads.join(',')})
  --size=128,1024   body sizes, bytes         --reps=3      runs of each row
  --secs=6          measured part of a run    --window=1000 publishes in flight
  --warm-up=2       seconds before that part
  --messages=N      W2, W3: messages of a run, instead of as many as about --secs take
  --prefetch=2000   of consumers              --on=leader   or follower: where clients connect
  --dir=data/bench  on a real disk            --port=17101  first of ten
  --with=plain,key  W2: one row for each feature: ${featureNames.join(', ')}
  --peers=${peerNames.join(',')}   ${sharedNames.join(',')} in turns with meshmq
  --turns=20        W4, W5: all brokers run at once, and each takes 20 turns of half a second
  --programs=DIR    of the peers, if they are not in the PATH
  --amqp            uses meshmq through amqplib, too
  --ack-every=100   with amqplib: messages per acknowledgement
  --after=12        W6: seconds after the kill
  --backlog=1000000 W7: messages that nobody consumes; W8: that a node misses; W10: that are read meanwhile
  --load=25,50,75   W10, W9: percent of peak  --rate=50000  instead: messages a second
  --minutes=60      W9, W12, each row of W10  --like=W1,W2  W10: without a consumer, and with one
  --kill-every=300  W9: seconds
  --samples=FILE    prints the result of an earlier run of W9, which may have been interrupted
  --profile=n1,publisher   nodes and roles to run under --cpu-prof (files in DIR/profiles)
  --json=FILE       every run's figures`

const definitions = {
  size: { type: 'string', default: '128,1024' },
  reps: { type: 'string', default: '3' },
  'warm-up': { type: 'string', default: '2' },
  secs: { type: 'string', default: '6' },
  messages: { type: 'string' },
  window: { type: 'string', default: '1000' },
  prefetch: { type: 'string', default: '2000' },
  with: { type: 'string', default: 'plain' },
  peers: { type: 'string', default: '' },
  turns: { type: 'string' },
  programs: { type: 'string' },
  amqp: { type: 'boolean', default: false },
  'ack-every': { type: 'string', default: '100' },
  dir: { type: 'string' },
  port: { type: 'string', default: '17101' },
  on: { type: 'string', default: 'leader' },
  profile: { type: 'string', default: '' },
  after: { type: 'string', default: '12' },
  backlog: { type: 'string', default: '1000000' },
  minutes: { type: 'string' },
  load: { type: 'string', default: '' },
  like: { type: 'string', default: loadPaths.join(',') },
  rate: { type: 'string' },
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
  const { amqp } = values
  const peers = split(values.peers).map(peerName)
  const compares = amqp || peers.length > 0
  const turns = values.turns === undefined ? undefined : integer('turns', values.turns)
  if (turns !== undefined && peers.length === 0) throw new Error('--turns compares brokers: add --peers')
  const known: readonly WorkloadName[] = turns !== undefined ? turnNames : compares ? sharedNames : workloadNames
  const usual = compares ? known : defaultWorkloads
  const workloads = positionals.length === 0 ? usual : positionals.flatMap(split).map(workloadName)
  const unknown = workloads.find((name) => !known.includes(name))
  if (unknown !== undefined) {
    const problem = turns === undefined ? 'is for the SDK of meshmq' : 'does not run in short turns'
    throw new Error(`${unknown} ${problem}: choose from ${known.join(', ')}`)
  }
  const features = filled('with', values.with).map(featureName)
  // Only the SDK sends the options of messages and queues. The others would run plain messages under the feature's name.
  if (compares && features.some((name) => name !== 'plain'))
    throw new Error('--with is for the SDK of meshmq: leave out --peers and --amqp')
  return {
    workloads,
    sizes: filled('size', values.size).map((text) => integer('size', text)),
    reps: integer('reps', values.reps),
    warmUpSeconds: integer('warm-up', values['warm-up']),
    seconds: integer('secs', values.secs),
    messages: values.messages === undefined ? undefined : integer('messages', values.messages),
    window: integer('window', values.window),
    prefetch: integer('prefetch', values.prefetch),
    features,
    peers,
    turns,
    programs: values.programs,
    amqp,
    ackEvery: integer('ack-every', values['ack-every']),
    directory: values.dir ?? defaultDirectory,
    port: integer('port', values.port),
    on: values.on,
    profile: split(values.profile),
    afterSeconds: integer('after', values.after),
    backlog: integer('backlog', values.backlog),
    minutes: values.minutes === undefined ? undefined : integer('minutes', values.minutes),
    like: filled('like', values.like).map(loadPath),
    loads: split(values.load).map((text) => integer('load', text)),
    rate: values.rate === undefined ? undefined : integer('rate', values.rate),
    killEverySeconds: integer('kill-every', values['kill-every']),
    samplesFile: values.samples,
    jsonFile: values.json,
  }
}

/** A list that has at least one part. With none, the benchmark would measure nothing and succeed. */
function filled(option: string, text: string): string[] {
  const parts = split(text)
  if (parts.length === 0) throw new Error(`--${option} is empty`)
  return parts
}

function workloadName(text: string): WorkloadName {
  const name = workloadNames.find((candidate) => candidate === text.toUpperCase())
  if (name === undefined) throw new Error(`there is no workload '${text}': choose from ${workloadNames.join(', ')}`)
  return name
}

function peerName(text: string): PeerName {
  const name = peerNames.find((candidate) => candidate === text)
  if (name === undefined) throw new Error(`--peers: there is no '${text}': choose from ${peerNames.join(', ')}`)
  return name
}

function loadPath(text: string): LoadPath {
  const name = loadPaths.find((candidate) => candidate === text.toUpperCase())
  if (name === undefined) throw new Error(`--like: choose from ${loadPaths.join(', ')}, not '${text}'`)
  return name
}

function featureName(text: string): FeatureName {
  const name = featureNames.find((candidate) => candidate === text)
  if (name === undefined) throw new Error(`--with: there is no '${text}': choose from ${featureNames.join(', ')}`)
  return name
}
