/**
 * The stages of `npm run check` and `npm run check:full`, in their order. scripts/check.js runs them.
 *
 * | Field           | Meaning                                                                          |
 * |-----------------|----------------------------------------------------------------------------------|
 * | `budgetSeconds` | the usual duration on two cores in `npm run check`. Exceeding it is not an error |
 * | `part`          | the part of the full check that has the stage. Each part takes at most 20 minutes |
 * | `isRequired`    | a failure aborts the run                                                         |
 * | `lane`          | when the stage runs (see below). Default: `urgent`                               |
 * | `hasTests`      | the stage writes a vitest report                                                 |
 * | `repeatOn`      | an exit code that causes one retry                                               |
 *
 * The stages of a lane run one after another.
 *
 * | Lane         | When it runs                      | Its stages                                                           |
 * |--------------|-----------------------------------|----------------------------------------------------------------------|
 * | `first`      | alone                             | are required                                                         |
 * | `computing`  | after `first`                     | use both cores                                                       |
 * | `urgent`     | after `computing`                 | need prompt CPU time, as fault runs do, or the default ports         |
 * | `filling`    | with `urgent`, at low priority    | only compute, and use the CPU time that `urgent` leaves              |
 * | `processes`  | after `urgent` and `filling`      | often wait for timers and sockets                                    |
 * | `beside`     | with `processes`                  | need about one core, and leave the default ports (7101 to 7103) free |
 * | `background` | after `first`, at lowest priority | only compute and have no timeouts, so they use any idle CPU time     |
 */

import { spawnSync } from 'node:child_process'

/** The README's line for the tests. CI runs its two commands, with lint and types between them. */
export const README_LINE = 'npm ci && npm test'
/** The README's fault run, which CI repeats with a fixed seed. */
export const README_FAULTS = 'npx meshmq chaos --nemesis kill,partition --seconds 20'
const [INSTALL, TEST] = README_LINE.split(' && ')

/** jepsen-lite's exit code for an inconclusive run. A run that found a violation has a different one. */
const VERDICT_UNKNOWN = 2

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

/** Replaces `install` when stages are chosen by name. */
export const buildStage = {
  name: 'build',
  command: 'npm run build',
  budgetSeconds: 30,
  isRequired: true,
  lane: 'first',
}

/** Each commit tries other seeds. A failed run prints its seed, with which anyone can replay it. */
function firstSeed() {
  const { stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: import.meta.dirname, encoding: 'utf8' })
  return 1 + (Number.parseInt(stdout?.slice(0, 7), 16) || 0)
}

export function stagesOf(isFull) {
  const part = (name, ...stages) => stages.map((stage) => ({ ...stage, part: name }))
  const onlyFull = (name, ...stages) => (isFull ? part(name, ...stages) : [])
  // The minimum coverage applies only to runs with all seeds. A second worker of a simulator would take seconds to load
  // and optimize the code, which does not pay for a few seeds.
  const seeds = (few, all) => (isFull ? `--seeds ${all} --floors` : `--seed ${firstSeed()} --seeds ${few} --workers 1`)
  const withPrograms = (command) => `node scripts/install-programs.js && ${command}`
  const schedules = faults('faults-schedules', 'schedules', 'kill,partition,clock')
  return [
    { name: 'install', command: INSTALL, budgetSeconds: 60, isRequired: true, lane: 'first' },
    ...part(
      'part-quick',
      { name: 'lint', command: 'npm run lint', budgetSeconds: 45, isRequired: true, lane: 'first' },
      { name: 'types', command: 'npm run types', budgetSeconds: 25, isRequired: true, lane: 'first' },
      { name: 'test', command: TEST, budgetSeconds: 60, lane: 'computing', hasTests: true },
      { name: 'start', command: 'node scripts/check-start.js', budgetSeconds: 15 },
      { name: 'guard', command: 'npm run bench:guard', budgetSeconds: 100, lane: 'beside' },
      {
        name: 'other-node',
        command: 'node scripts/install-programs.js node && npm run test:other-node',
        budgetSeconds: 40,
        lane: 'beside',
        hasTests: true,
      },
      { name: 'api-docs', command: 'npm run docs:api -- --check', budgetSeconds: 30, lane: 'beside' },
    ),
    // With all their runs, these tests take an hour of CPU time, and could reach their timeouts at low priority.
    ...(isFull
      ? shards('scale', 3, 'computing')
      : [{ name: 'scale', command: 'npm run test:scale', budgetSeconds: 360, lane: 'filling', hasTests: true }]),
    ...part(
      'part-queue-faults',
      faults('faults-lost-writes', 'queue', 'lost-writes', MIXED_ON_SMALL_LOG),
      faults('faults-partition', 'linearizable', 'partition'),
      faults('faults-adapters', 'adapters', 'kill,partition', '', 20),
      { name: 'faults-readme', command: `${README_FAULTS} --seed 7`, budgetSeconds: 35, repeatOn: VERDICT_UNKNOWN },
      // With this seed, each fault meets hosts that run. The wait for the joined member's promotion adds 15 seconds.
      {
        ...faults('faults-embedded', 'queue', 'block,leak,restart,join,kill', '--embedded --rate 100', 10, 818),
        budgetSeconds: 40,
      },
    ),
    ...onlyFull(
      'part-queue-faults',
      faults('faults-kill', 'queue', 'kill', MIXED),
      faults('faults-amqp', 'amqp', 'kill', MIXED),
      faults('faults-sqs', 'sqs', 'kill,partition', '', 120),
      faults('faults-large', 'fifo', 'kill,lost-writes', MIXED_ON_SMALL_LOG, 180),
      faults('faults-flows', 'flows', 'kill,partition,clients', MANY_CHECKPOINTS, 120),
      faults('faults-bullmq', 'bullmq', 'kill,partition,lost-writes', MANY_CHECKPOINTS, 120),
      faults('faults-memory', 'queue', 'memory,kill', '', 120),
      // The nemesis `clock` needs libfaketime.
      { ...schedules, command: withPrograms(schedules.command) },
    ),
    ...onlyFull(
      'part-stream-faults',
      faults('faults-kafka', 'kafka', 'kill,partition,lag', '', 120),
      faults('faults-kafka-lost-writes', 'kafka', 'kill,lost-writes', MANY_CHECKPOINTS, 120),
      faults('faults-redis', 'redis', 'kill,partition', '', 120),
      faults('faults-stream', 'stream', 'kill,partition,lost-writes', '', 120),
      // A power cut loses nothing while another node's disk is damaged. With this seed, seven cuts meet intact disks.
      faults('faults-stream-damage', 'stream', 'partition,bit-flip,wipe,lost-writes', '', 120, 15),
      faults('faults-bucket', 'offload', 'bucket,kill,partition,lost-writes', '', 120),
      faults('faults-store', 'store', 'kill,partition,lag,lost-writes', '', 120),
      faults('faults-link', 'link', 'kill,partition,clients,lost-writes', '', 120),
    ),
    ...onlyFull(
      'part-planted-bugs',
      { name: 'faults-selftest', command: 'npm run jepsen:selftest -- --quick' },
      // This takes a minute if each mutation's recorded seed still finds it, and much longer otherwise.
      { name: 'sim-selftest', command: 'npm run sim:selftest', lane: 'background' },
    ),
    ...(isFull ? shards('memory', 3, 'urgent') : []),
    ...onlyFull('part-windows', {
      name: 'windows',
      command: 'node scripts/install-programs.js windows && node scripts/check-wine.js',
    }),
    ...onlyFull('part-identity', {
      name: 'identity',
      command: 'node scripts/install-programs.js identity && npm run test:identity',
      hasTests: true,
    }),
    ...onlyFull('part-tools', { name: 'tools', command: 'npm run test:tools', hasTests: true }),
    ...onlyFull(
      'part-differential',
      {
        name: 'differential',
        command: 'node scripts/install-programs.js rabbitmq && npm run test:differential',
        hasTests: true,
      },
      differential('kafka', 'kafka'),
      differential('sqs', 'moto'),
      differential('redis', 'redis', 'celery', 'job-frameworks'),
    ),
    ...part('part-processes', {
      name: 'processes',
      command: 'npm run test:processes',
      budgetSeconds: 360,
      lane: 'processes',
      hasTests: true,
    }),
    ...part('part-processes', {
      name: 'frameworks',
      command: 'node scripts/install-programs.js celery && npm run test:frameworks',
      budgetSeconds: 120,
      lane: 'beside',
      hasTests: true,
    }),
    ...(isFull ? shards('slow', 2, 'processes') : []),
    ...onlyFull(
      'part-package',
      { name: 'dashboard', command: withPrograms('npm run test:dashboard'), hasTests: true },
      {
        name: 'programs',
        command: withPrograms('node scripts/install-programs.js kubernetes && npm run test:programs'),
        lane: 'beside',
        hasTests: true,
      },
      {
        name: 'job-frameworks',
        command: 'node scripts/install-programs.js job-frameworks && npm run test:job-frameworks',
        hasTests: true,
      },
      { name: 'examples', command: 'npm run examples', lane: 'beside' },
      { name: 'outbox', command: 'node scripts/install-programs.js postgres && npm run test:outbox', hasTests: true },
      { name: 'guide', command: 'node scripts/check-guide.js', lane: 'beside' },
      { name: 'packaging', command: 'npm run packaging', lane: 'beside' },
    ),
    ...part(
      'part-simulators',
      { name: 'system', command: `npm run system -- ${seeds(8, 200)}`, lane: 'background' },
      { name: 'system-protocols', command: `npm run system:protocols -- ${seeds(3, 200)}`, lane: 'background' },
      { name: 'system-operator', command: `npm run system:operator -- ${seeds(3, 200)}`, lane: 'background' },
      { name: 'sim', command: `npm run sim -- ${seeds(60, 1000)}`, lane: 'background' },
    ),
  ]
}

/** Divides the files of a tier among several parts. */
function shards(tier, count, lane) {
  return Array.from({ length: count }, (_, i) => {
    const command = `npm run test:${tier} -- --shard=${i + 1}/${count}`
    return { name: `${tier}-${i + 1}`, part: `part-${tier}-${i + 1}`, command, lane, hasTests: true }
  })
}

function differential(protocol, ...programs) {
  const installs = programs.map((program) => `node scripts/install-programs.js ${program}`)
  const command = [...installs, `npm run test:differential:${protocol}`].join(' && ')
  return { name: `differential-${protocol}`, command, hasTests: true }
}

/** Besides its `seconds`, a run needs about fifteen to start, heal, drain and converge. */
function faults(name, workload, nemesis, flags = '', seconds = 30, seed = 7) {
  const command =
    `npm run jepsen -- --workload ${workload} --nemesis ${nemesis} --seconds ${seconds} --seed ${seed} ${flags}`.trimEnd()
  return { name, command, budgetSeconds: seconds + 15, repeatOn: VERDICT_UNKNOWN }
}
