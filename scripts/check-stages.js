/**
 * The stages of `npm run check` and `npm run check:full`, in their order. scripts/check.js runs them.
 *
 * | Field      | Meaning                                                                   |
 * |------------|---------------------------------------------------------------------------|
 * | `lane`     | when the stage runs (see below). Default: `urgent`                        |
 * | `hasTests` | the stage writes a vitest report                                          |
 * | `repeatOn` | an exit code that causes one retry                                        |
 *
 * The stages of a lane run one after another.
 *
 * | Lane         | When it runs                      | Its stages                                                           |
 * |--------------|-----------------------------------|----------------------------------------------------------------------|
 * | `first`      | alone                             | are required, so a failure ends the check                            |
 * | `computing`  | after `first`                     | use both cores                                                       |
 * | `urgent`     | after `computing`                 | need prompt CPU time, as fault runs do, or the default ports         |
 * | `filling`    | with `urgent`, at low priority    | only compute, and use the CPU time that `urgent` leaves              |
 * | `processes`  | after `urgent` and `filling`      | often wait for timers and sockets                                    |
 * | `beside`     | with `processes`                  | need about one core, and leave the default ports (7101 to 7103) free |
 * | `background` | after `first`, at lowest priority | only compute and have no timeouts, so they use any idle CPU time     |
 */

/** The README's line for the tests. CI runs its two commands, with lint and types between them. */
export const README_LINE = 'npm ci && npm test'
/** The README's fault run, which CI repeats with a fixed seed. */
export const README_FAULTS = 'npx meshmq chaos --nemesis kill,partition --seconds 20'
const [INSTALL, TEST] = README_LINE.split(' && ')

/** jepsen-lite's exit code for an inconclusive run. A run that found a violation has a different one. */
const VERDICT_UNKNOWN = 2
/** How long the full check searches with each simulator, and with the random tests. */
const SIMULATOR_SECONDS = 240
const SEARCH_SECONDS = 900
/** How many seeds CI runs with each simulator. */
const SIMULATORS = { raft: 60, system: 8, protocols: 3, operator: 3 }

const MIXED = '--sizes mixed'
const MIB = 1024 * 1024
/**
 * With these settings segments change often, in a long run also while all bodies are small, and
 * bodies are read back from the disk.
 */
const SMALL_LOG = { segmentBytes: 2 * MIB, checkpointBytes: 16 * MIB, entryCacheBytes: 2 * MIB }
const MIXED_ON_SMALL_LOG = `${MIXED} --node-options '${JSON.stringify(SMALL_LOG)}'`
/** Each checkpoint lets a node remove the files that the cleaner has replaced. */
const MANY_CHECKPOINTS = `--node-options '${JSON.stringify({ checkpointBytes: 65_536 })}'`
const ALL_RUNS = 'MESHMQ_RUNS=all'

/** Replaces `install` when stages are chosen by name, or when a check goes on. */
export const buildStage = { name: 'build', command: 'npm run build', lane: 'first' }

/** The random searches begin at `seed`. A failed run prints its seed, with which anyone can replay it. */
export function stagesOf(isFull, seed) {
  return [...ciStages(seed), ...(isFull ? furtherStages(seed) : [])]
}

function ciStages(seed) {
  const otherNode = 'node_modules/.cache/other-node/bin/node node_modules/vitest/vitest.mjs'
  return [
    { name: 'install', command: INSTALL, lane: 'first' },
    { name: 'lint', command: 'npm run lint', lane: 'first' },
    { name: 'types', command: 'npm run types', lane: 'first' },
    { name: 'test', command: TEST, lane: 'computing', hasTests: true },
    { name: 'start', command: 'node scripts/check-start.js' },
    faults('faults-lost-writes', 'queue', 'lost-writes', `${MIXED_ON_SMALL_LOG} --balancer`),
    faults('faults-partition', 'linearizable', 'partition'),
    faults('faults-adapters', 'adapters', 'kill,partition', '', 20),
    { name: 'faults-readme', command: `${README_FAULTS} --seed 7`, repeatOn: VERDICT_UNKNOWN },
    // With this seed, each fault meets hosts that run.
    faults('faults-embedded', 'queue', 'block,leak,restart,join,kill', '--embedded --rate 100', 10, 818),
    { ...tests('simulation'), lane: 'filling' },
    { ...tests('large-state'), lane: 'filling' },
    { ...tests('processes'), lane: 'processes' },
    { name: 'guard', command: 'npm run bench -- guard', lane: 'beside' },
    { name: 'api-docs', command: 'npm run docs:api -- --check', lane: 'beside' },
    { name: 'examples', command: 'node scripts/check-examples.js', lane: 'beside' },
    { name: 'guide', command: 'node scripts/check-guide.js', lane: 'beside' },
    { ...installing('celery', tests('celery')), lane: 'beside' },
    installing('node', {
      name: 'oldest-node',
      command: `${otherNode} run test/redis-keyspace/lua/determinism test/adapters/kafka/zstd-frames`,
      lane: 'beside',
      hasTests: true,
    }),
    // A second worker would take seconds to load and optimize the code, which does not pay for a few seeds.
    ...Object.entries(SIMULATORS).map(([name, seeds]) => ({
      name: `sim-${name}`,
      command: `npm run sim -- ${name} --seed ${seed} --seeds ${seeds} --workers 1`,
      lane: 'background',
    })),
  ]
}

function furtherStages(seed) {
  return [
    faults('faults-kill', 'queue', 'kill', MIXED),
    faults('faults-amqp', 'amqp', 'kill', MIXED),
    faults('faults-amqp-requests', 'amqp-requests', 'kill,partition,clients', '', 120),
    faults('faults-sqs', 'sqs', 'kill,partition', '', 120),
    faults('faults-large', 'fifo', 'kill,lost-writes', MIXED_ON_SMALL_LOG, 180),
    faults('faults-flows', 'flows', 'kill,partition,clients', MANY_CHECKPOINTS, 120),
    faults('faults-bullmq', 'bullmq', 'kill,partition,lost-writes', MANY_CHECKPOINTS, 120),
    faults('faults-memory', 'queue', 'memory,kill', '', 120),
    // The nemesis `clock` needs libfaketime.
    installing('debian', faults('faults-schedules', 'schedules', 'kill,partition,clock')),
    faults('faults-kafka', 'kafka', 'kill,partition,lag', '', 120),
    faults('faults-kafka-lost-writes', 'kafka', 'kill,lost-writes', MANY_CHECKPOINTS, 120),
    faults('faults-redis', 'redis', 'kill,partition', '', 120),
    faults('faults-stream', 'stream', 'kill,partition,lost-writes', '', 120),
    // A power cut loses nothing while another node's disk is damaged. With this seed, seven cuts meet intact disks.
    faults('faults-stream-damage', 'stream', 'partition,bit-flip,wipe,lost-writes', '', 120, 15),
    faults('faults-bucket', 'offload', 'bucket,kill,partition,lost-writes', '', 120),
    faults('faults-store', 'store', 'kill,partition,lag,lost-writes', '', 120),
    faults('faults-link', 'link', 'kill,partition,clients,lost-writes', '', 120),
    { name: 'planted-faults', command: 'npm run jepsen -- selftest --quick' },
    // It ends with a fault run, which is inconclusive unless it gets prompt CPU time.
    installing('windows', { name: 'windows', command: 'node scripts/check-wine.js' }),

    ...Object.keys(SIMULATORS).map((name) => ({
      name: `search-${name}`,
      command: `npm run sim -- ${name} --seed ${seed} --seconds ${SIMULATOR_SECONDS} --floors`,
      lane: 'filling',
    })),
    // Only with all their runs do the simulations assert which cases they have reached.
    ...inShards(4, { ...tests('simulation', ALL_RUNS), name: 'simulation-all-runs', lane: 'filling' }),
    { name: 'search-tests', command: `node scripts/search.ts ${seed} ${SEARCH_SECONDS}`, lane: 'filling' },
    ...Object.keys(SIMULATORS).map((name) => ({
      name: `planted-${name}`,
      command: `npm run sim -- ${name} --selftest`,
      lane: 'background',
    })),

    ...[
      { name: 'releases', command: `${ALL_RUNS} npx vitest run test/releases test/proof/upgrade`, hasTests: true },
      ...inShards(4, tests('full-heap', ALL_RUNS)),
      installing('identity', tests('identity-providers')),
      installing('job-frameworks', tests('job-frameworks')),
    ].map((stage) => ({ ...stage, lane: 'processes' })),
    ...[
      { name: 'packaging', command: 'node scripts/check-packaging.js' },
      installing('debian', tests('browser')),
      installing('debian bucket kubernetes languages', tests('programs')),
      installing('postgres', tests('postgres')),
      ...['rabbitmq', 'kafka', 'moto'].map((server) => installing(server, tests(server, ALL_RUNS))),
      installing('redis celery job-frameworks', tests('redis', ALL_RUNS)),
    ].map((stage) => ({ ...stage, lane: 'beside' })),
  ]
}

/** Runs the test files with this need (test/tiers.ts). */
function tests(need, environment = '') {
  return { name: need, command: `${environment} npm run test:with -- ${need}`.trimStart(), hasTests: true }
}

/** Splits the files of a stage that a slow machine could not finish in the time after which it counts as hung. */
function inShards(count, stage) {
  return Array.from({ length: count }, (_, i) => ({
    ...stage,
    name: `${stage.name}-${i + 1}`,
    command: `${stage.command} --shard=${i + 1}/${count}`,
  }))
}

/** Stages of two lanes may install at the same time, which neither apt-get nor a shared folder allows. */
function installing(programs, stage) {
  return { ...stage, command: `flock package.json node scripts/install-programs.js ${programs} && ${stage.command}` }
}

/** Besides its `seconds`, a run needs about fifteen to start, heal, drain and converge. */
function faults(name, workload, nemesis, flags = '', seconds = 30, seed = 7) {
  const command =
    `npm run jepsen -- --workload ${workload} --nemesis ${nemesis} --seconds ${seconds} --seed ${seed} ${flags}`.trimEnd()
  return { name, command, repeatOn: VERDICT_UNKNOWN }
}
