/** The rows of bench/README.md, and the commands that measure them. */

/** One call of `npm run bench`. All chosen rows that have the same command share the call, and so its servers. */
export interface Command {
  readonly args: string
  readonly peers: readonly string[]
  /** The checkouts of `--builds` do not take part. */
  readonly omitsBuilds?: true
  /** The call is stopped after this time, which leaves a margin on two slow cores. */
  readonly minutesMax: number
}

export interface ReportRow {
  /** The key in figures.json, and the name for `--only`. */
  readonly id: string
  readonly label: string
  readonly command: Command
  /** The name of the row in the command's output. */
  readonly name: string
  /** The load to select with the command's `--only`, if the command has several. */
  readonly load?: string
  /** The figure by which brokers are compared. A time or a size is better if it is lower, a rate if it is higher. */
  readonly compared: string
}

/** The peers' names on the page. */
export const peerTitles: Readonly<Record<string, string>> = {
  kafka: 'Kafka',
  elasticmq: 'ElasticMQ',
  nats: 'NATS',
  'nats-sync': 'NATS that syncs',
  'socket.io': 'Socket.IO',
  rabbitmq: 'RabbitMQ',
  redis: 'Redis',
}

const QUEUES = ['nats', 'rabbitmq', 'redis']
const kafka: Command = { args: 'kafka --size=128,1024 --run-mib=200', peers: ['kafka'], minutesMax: 36 }
const sqs: Command = { args: 'sqs --secs=2', peers: ['elasticmq'], minutesMax: 8 }
const redis: Command = { args: 'redis --secs=2 --warm-up=5', peers: ['redis'], minutesMax: 12 }
const hashes: Command = { args: 'redis --secs=2', peers: ['redis'], minutesMax: 4 }
/** V8 needs about 30,000 jobs to optimize the code that runs scripts. */
const frameworks: Command = { args: 'frameworks --warm-up=45', peers: ['redis'], minutesMax: 24 }
const celery: Command = { args: 'frameworks --warm-up=10', peers: ['redis'], minutesMax: 8 }
const largeScripts: Command = { args: 'large-scripts', peers: ['redis'], minutesMax: 8 }
/** The time of a start depends on the moment of the kill, so it has more runs. */
const start: Command = { args: 'start --secs=12 --reps=5', peers: [], omitsBuilds: true, minutesMax: 12 }
const replay: Command = {
  args: 'replay --size=1024 --backlog=200000',
  peers: ['redis'],
  minutesMax: 10,
}
const memory: Command = {
  args: 'memory --like=publish-consume --size=128,1024,65536 --window=500 --secs=10 --idle=60 --reps=1',
  peers: [],
  omitsBuilds: true,
  minutesMax: 12,
}
const amqp: Command = {
  args: 'publish,publish-consume --amqp --ack-every=1 --reuse',
  peers: ['rabbitmq'],
  minutesMax: 12,
}
const throughput: Command = {
  args: 'publish,publish-consume --warm-up=1 --reuse',
  peers: QUEUES,
  minutesMax: 20,
}
const sizes: Command = {
  args: 'publish --size=1024,65536 --window=500 --warm-up=1 --reuse',
  peers: QUEUES,
  minutesMax: 12,
}
const publishers: Command = {
  args: 'publishers --warm-up=4 --slices=4',
  peers: ['nats', 'redis'],
  minutesMax: 6,
}
const requests: Command = {
  args: 'request-reply --warm-up=3 --slices=4 --reuse',
  peers: ['nats', 'redis'],
  minutesMax: 12,
}
const latency: Command = {
  args: 'publish-latency --warm-up=30 --slices=4',
  peers: QUEUES,
  minutesMax: 12,
}
const SYNCING = { peers: ['nats-sync'], omitsBuilds: true, minutesMax: 6 } as const
const synced: Command = { args: 'publish --size=128,1024,65536 --window=500 --warm-up=1 --secs=2 --reuse', ...SYNCING }
const syncedSlices: Command = { args: 'publishers,publish-latency --warm-up=8 --slices=4', ...SYNCING }
const listeners: Command = {
  args: 'listeners --nodes=1 --size=128,1024 --warm-up=0 --secs=1',
  peers: ['nats'],
  minutesMax: 20,
}
const broadcasts: Command = { ...listeners, peers: ['nats', 'socket.io'] }
/** Each run needs a new cluster, and RabbitMQ takes too long to start. */
const cold: Command = { args: 'cold-publish', peers: ['nats', 'redis'], omitsBuilds: true, minutesMax: 6 }
const failover: Command = { args: 'failover --after=3', peers: [], omitsBuilds: true, minutesMax: 6 }

/** The benchmark's own defaults are shorter, and leave more of the code cold. */
const features: Command = {
  args: 'features --nodes=1 --warm-up=0.6 --secs=0.1',
  peers: ['nats', 'rabbitmq', 'redis', 'kafka', 'elasticmq'],
  omitsBuilds: true,
  minutesMax: 30,
}

/** These come before the arguments of each command, which may override them. */
export const COMMON_ARGS = '--size=128 --reps=3 --warm-up=2 --secs=3'

function row(id: string, label: string, command: Command, name: string, compared = 'msgs/s'): ReportRow {
  return { id, label, command, name, compared }
}

/** A row of a workload that uses another broker's protocol. */
function loadRow(id: string, label: string, command: Command, load: string, phase?: string): ReportRow {
  const name = `${command.args.split(' ')[0]} ${load}${phase === undefined ? '' : `, ${phase}`}`
  return { id, label, command, name, load: load.replaceAll(',', ''), compared: 'per second' }
}

function kafkaRowsOf(id: string, label: string, load: string): ReportRow[] {
  return [
    loadRow(`kafka-${id}-produce`, `Produce ${label}`, kafka, load, 'produce'),
    loadRow(`kafka-${id}-fetch`, `Fetch ${label}`, kafka, load, 'fetch'),
  ]
}

const kafkaLoads = [
  kafkaRowsOf('lz4', 'JSON, lz4', 'JSON with lz4, 1024 B, 1 partitions'),
  kafkaRowsOf('zstd', 'JSON, zstd', 'JSON with zstd, 1024 B, 1 partitions'),
  kafkaRowsOf('128', '128 B', 'large batches, 128 B, 1 partitions'),
  kafkaRowsOf('1k', '1 KiB', 'large batches, 1024 B, 1 partitions'),
  kafkaRowsOf('partitions', '1 KiB, 12 partitions', 'large batches, 1024 B, 12 partitions'),
]

const kafkaRows = [
  ...kafkaLoads.map(([produce]) => produce!),
  loadRow('kafka-default-128', 'Default producer, 128 B', kafka, 'default producer, 128 B, 1 partitions', 'produce'),
  loadRow('kafka-default-1k', 'Default producer, 1 KiB', kafka, 'default producer, 1024 B, 1 partitions', 'produce'),
  ...kafkaLoads.map(([, fetch]) => fetch!),
]

const SQS_CALLS = ['Send', 'Receive', 'Delete']
const sqsRows = [
  ...SQS_CALLS.map((call) => {
    const phase = call.toLowerCase()
    return loadRow(`sqs-single-${phase}`, call, sqs, '128 B, singly with 64 in flight', phase)
  }),
  ...SQS_CALLS.map((call) => {
    const phase = call.toLowerCase()
    return loadRow(`sqs-batch-${phase}`, `${call}, batches`, sqs, '128 B, batches of 10 with 64 in flight', phase)
  }),
  loadRow('sqs-empty', 'Empty receive', sqs, 'empty queue with 64 in flight', 'receive'),
]

const redisRows = [
  ...[
    ['SET', 'SET, 128 B'],
    ['XADD', 'XADD, 128 B'],
    ['INCR', 'shared INCR'],
  ].flatMap(([name, load]) => [
    loadRow(`redis-${name!.toLowerCase()}-1`, `${name}, one node`, redis, `${load}, one node`),
    loadRow(`redis-${name!.toLowerCase()}-3`, `${name}, three nodes`, redis, `${load}, three nodes`),
  ]),
  loadRow(
    'redis-transactions',
    '100 transactions in flight, one connection',
    redis,
    '100 transactions in flight, one connection',
  ),
  loadRow('redis-get-50', 'GET at a follower', redis, 'GET, 128 B, 50 connections at a follower'),
  loadRow('redis-empty', 'Empty RPOP', redis, 'empty RPOP, one node'),
  loadRow('redis-hset-small', 'HSET, hash of 100 fields', hashes, 'HSET in 100 fields, 128 B, one node'),
  loadRow('redis-hset-large', 'HSET, hash of 100,000 fields', hashes, 'HSET in 100000 fields, 128 B, one node'),
]

const redisLatencyRows = [
  {
    ...loadRow('redis-get-1', 'GET at a follower, one connection', redis, 'GET, 128 B, one connection at a follower'),
    compared: 'p50 ms',
  },
]

const frameworkRows = [
  loadRow('bullmq-plain', 'BullMQ', frameworks, 'BullMQ plain, 128 B'),
  loadRow('bullmq-results', 'BullMQ, with results', frameworks, 'BullMQ with results, 128 B'),
  loadRow('celery', 'Celery, with results', celery, 'Celery with results, 128 B', 'Redis as the broker'),
  loadRow('celery-amqp', 'Celery, AMQP as the broker', celery, 'Celery with results, 128 B', 'AMQP as the broker'),
]

const scriptRows = [
  loadRow('script-remove', 'Delete 50,000 finished jobs', largeScripts, 'removeOnComplete, 50000 jobs'),
  loadRow('script-flow', 'Add a flow of 6,000 children', largeScripts, 'flow, 6000 jobs'),
  loadRow('script-delayed', 'Get 15,000 delayed jobs', largeScripts, 'getDelayed, 15000 jobs'),
]

const PUBLISH = 'publish 128 B, 1000 in flight'
const CONSUME = 'publish-consume 128 B, 1000 in flight'
const amqpRows = [
  row('amqp-publish', 'Publish', amqp, PUBLISH),
  row('amqp-consume', 'Publish and consume', amqp, CONSUME),
]

const request = (inFlight: number, distance: string) => `request-reply 128 B, ${inFlight} in flight, ${distance}`
const sdkRows = [
  row('sdk-publish-window', 'Publish', throughput, PUBLISH),
  row('sdk-publish-1k', 'Publish, 1 KiB', sizes, 'publish 1024 B, 500 in flight'),
  row('sdk-publish-64k', 'Publish, 64 KiB', sizes, 'publish 65536 B, 500 in flight'),
  row('sdk-consume', 'Publish and consume', throughput, CONSUME),
  row('sdk-publishers', '64 publishers', publishers, 'publishers 128 B, 64 in flight'),
  row('sdk-requests-1', 'Requests, one node', requests, request(64, 'same node'), 'requests/s'),
  row('sdk-requests-2', 'Requests, two nodes', requests, request(64, 'two nodes'), 'requests/s'),
  row('sdk-replay', 'Replay, 1 KiB', replay, 'replay 1024 B'),
]

const latencyRows = [
  row('latency-warm', 'Publish, warm', latency, 'publish-latency 128 B, 1 in flight', 'p50 ms'),
  row('latency-cold', 'Publish, cold', cold, 'cold-publish 128 B, the first 3000', 'p50 ms'),
  row('latency-request-1', 'Request, one node', requests, request(1, 'same node'), 'p50 ms'),
  row('latency-request-2', 'Request, two nodes', requests, request(1, 'two nodes'), 'p50 ms'),
]

const syncedRows = [
  ...Object.entries({ '128 B': 128, '1 KiB': 1024, '64 KiB': 65536 }).map(([label, size]) =>
    row(`synced-${size}-bytes`, `Publish, ${label}`, synced, `publish ${size} B, 500 in flight`),
  ),
  row('synced-publishers', '64 publishers', syncedSlices, 'publishers 128 B, 64 in flight'),
  row('synced-single', 'One publish at a time', syncedSlices, 'publish-latency 128 B, 1 in flight'),
]

const listenerRows = [
  ['broadcast', 'Broadcasts', 'broadcasts to 1000', '128 B at full rate'],
  ['1k', 'Broadcasts of 1 KiB', 'broadcasts to 1000', '1024 B at full rate'],
  ['paced', 'Broadcasts, 10 a second', 'broadcasts to 1000', '128 B at 10 a second'],
  ['private', 'Private queues, 10 a second', 'private queues of 1000', '128 B at 10 a second'],
  ['durable', '100 durable queues', 'durable queues of 100', '128 B at full rate'],
  ['stream-full', 'Readers of a stream', 'stream readers of 1000', '128 B at full rate'],
  ['stream-paced', 'Readers of a stream, 10 a second', 'stream readers of 1000', '128 B at 10 a second'],
].map(([id, label, load, phase]) =>
  loadRow(`listeners-${id}`, label!, load!.startsWith('broadcasts') ? broadcasts : listeners, load!, phase),
)

const memoryRows = [
  row('memory-128', '128 B', memory, 'memory, publish-consume 128 B, 500 in flight', 'peak MB'),
  row('memory-1k', '1 KiB', memory, 'memory, publish-consume 1024 B, 500 in flight', 'peak MB'),
  row('memory-64k', '64 KiB', memory, 'memory, publish-consume 65536 B, 500 in flight', 'peak MB'),
]

const frameworkMemoryRows = [{ ...frameworkRows[0]!, id: 'bullmq-memory', compared: 'node MB' }]

const startRows = [row('start', '500,000 jobs', start, 'start, 500000 jobs', 'start ms')]

const failoverRows = [row('failover', 'Leader killed', failover, 'failover 128 B, 100 in flight', 'stall ms')]

/** Each of these stands for all features of one interface. */
const featureRows = ['SDK', 'AMQP', 'Redis', 'Kafka', 'SQS', 'HTTP', 'CLI'].map((label) => ({
  ...row(`features-${label.toLowerCase()}`, label, features, `features ${label}`, 'large / small'),
  load: `${label}:`,
}))

export const groups = {
  kafka: kafkaRows,
  sqs: sqsRows,
  redis: redisRows,
  redisLatency: redisLatencyRows,
  frameworks: frameworkRows,
  scripts: scriptRows,
  amqp: amqpRows,
  sdk: sdkRows,
  latency: latencyRows,
  synced: syncedRows,
  listeners: listenerRows,
  memory: memoryRows,
  frameworkMemory: frameworkMemoryRows,
  start: startRows,
  failover: failoverRows,
  features: featureRows,
}

export const reportRows: readonly ReportRow[] = Object.values(groups).flat()

/** The order of measuring. If time runs out, the last ones are missing. */
export const commands: readonly Command[] = [
  kafka,
  sqs,
  redis,
  hashes,
  frameworks,
  celery,
  largeScripts,
  start,
  replay,
  memory,
  amqp,
  throughput,
  sizes,
  publishers,
  requests,
  latency,
  synced,
  syncedSlices,
  broadcasts,
  listeners,
  failover,
  cold,
  features,
]
