import process from 'node:process'
import { defineConfig } from 'vitest/config'
import { longestFirst } from './test/support/longest-first.ts'
import { SlowestFiles } from './test/support/slowest-files.ts'
import { fewerCollections, workerFlags } from './test/support/v8-flags.ts'

/** Set by scripts/check.js, which reads the counts of passed, failed and skipped tests from the report. */
const report = process.env.MESHMQ_TEST_REPORT

const json: ['json', { outputFile?: string }] = ['json', { outputFile: report }]

const files = (...patterns: string[]) => patterns.map((pattern) => `test/${pattern}.test.ts`)

/** These tests may run the command line. */
const withProcesses = { globalSetup: 'test/support/global-setup.js' }

const withFewerCollections = { execArgv: [...workerFlags, ...fewerCollections] }

/**
 * Node loads the tests and the sources itself. Vitest's module runner would turn each use of an import into the call of a
 * getter, and would fetch each module from the main process.
 */
const nativeModules = {
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ['test/support/setup-hooks.js', 'test/support/setup.ts'],
}

/** `vi.mock` needs the module runner. */
const withModuleRunner = { experimental: { fsModuleCache: true }, setupFiles: ['test/support/setup.ts'] }

/**
 * A test file belongs to the first project that includes it, and the last project takes the rest. A project's name
 * begins with its tier, which a script of package.json runs (CONTRIBUTING.md). With `isolate: false`, files share a
 * process, so that the code is loaded and compiled once.
 */
const projects = [
  // These need programs that npm does not have (scripts/install-programs.js).
  { name: 'programs', include: files('programs/**/*'), isolate: false, ...withProcesses },
  { name: 'dashboard', include: files('dashboard/**/*'), isolate: false },
  { name: 'differential-kafka', include: files('differential/kafka/*') },
  { name: 'differential-redis', include: files('differential/redis/*') },
  { name: 'differential-sqs', include: files('differential/sqs/*') },
  { name: 'differential', include: files('differential/**/*') },
  { name: 'memory', include: files('memory/fill/fill'), ...withProcesses },
  // The tests of the tools that measure and inject faults, and the searches of the simulators.
  {
    name: 'full',
    include: files(
      'bench/**/*',
      'jepsen/{cluster,files,workers,workloads}/**/*',
      'jepsen/end-to-end',
      'machine/highest-limits',
      'sim/{selftest,sim}',
      'system/{mutations,system}',
    ),
    ...withProcesses,
  },
  // These fill the machine or the log to its limits, count the work of that, or try many random or damaged inputs. Each
  // takes seconds of CPU time.
  {
    name: 'scale-isolated',
    include: files('machine/{growth,long-queues,apply/work-count,kafka/producers/limits}', 'storage/stalls'),
  },
  {
    name: 'scale',
    include: files(
      'replica/send-window',
      'machine/{limits,machine.property,rest,checkpoint/checkpoint,streams/limits}',
      'streams/cleaning/{crashes,random}',
      'bucket/{backups,claims,losses,nodes,readers,verdicts}',
      'machine/{apply/{bounded-work,work-bound},delivery/{dead-letter-bounds,dedup-release}}',
      'machine/kafka/groups/limits',
      'machine/{flows,redis,quotas,kafka/producers}/random',
      'machine/{fuzz,checkpoint/{format,large-state},redis/{lengths,limits},sqs/redelivery.property}',
      'releases/machine',
      'storage/{compaction-bound,compaction-cuts,compaction.property,level-store,recovery,repair}',
    ),
    isolate: false,
  },
  { name: 'processes-mocking', include: files('runtimes/hidden-socket'), ...withModuleRunner },
  // These run simulated clusters, whose code is then compiled only once.
  {
    name: 'processes-simulated',
    include: files('system/{regressions,rolling-restart,schedules,streams}'),
    isolate: false,
  },
  // These replace clocks or other process-wide state. `releases/types` loads TypeScript's compiler, which would slow down
  // the garbage collection for later files.
  {
    name: 'processes-isolated',
    include: files(
      'adapters/redis/expiry',
      'cli/check-lag',
      'client/connection/sockets',
      'peers/{peer-sockets,slow-links}',
      'proof/upgrade',
      'releases/types',
      '{deploy,runtimes,system}/**/*',
    ),
    ...withProcesses,
  },
  // The files that need a port or a child process, in folders where the others do not.
  {
    name: 'processes-exceptions',
    include: files(
      'client/ws/{frame-writer,read-small-frames}',
      'net/{certificate-renewal,frame-sockets}',
      'peers/{dialer,mesh}',
      'storage/{kill,shortage-retry,volume-space}',
      'testing/process',
      'integration/disk',
    ),
    isolate: false,
    ...withProcesses,
  },
  // These observe or change process-wide state. `tidy` keeps the syntax trees of all sources, which would slow down the
  // garbage collection for later files.
  { name: 'quick-isolated', include: files('client/base/{logging,unawaited-promises}', 'replica/body-reader', 'tidy') },
  {
    name: 'quick',
    include: files(
      '{client,config,logging,machine,raft,sim,storage,testing,tidy,wire}/**/*',
      '{auth,checkpointing,core,disk,gateway,listeners,members,memory,net,peers,replica,requests,streams}/**/*',
      'adapters/amqp/{ack-timeouts,codec,errors,large-bodies,local-replies,login,message,queue-arguments,unknown-arguments}',
      'adapters/amqp/definitions/*',
      'cli/{body,config-file,parse}',
      // The one file with three real nodes.
      'integration/messaging',
    ),
    isolate: false,
    ...withFewerCollections,
  },
  { name: 'processes', include: files('**/*'), isolate: false, ...withProcesses, ...withFewerCollections },
]

/** The files that take longest in their projects, with the longest first. */
const longest = files(
  'machine/machine.property',
  'machine/apply/work-bound',
  'machine/checkpoint/checkpoint',
  'machine/redis/random',
  'machine/kafka/producers/random',
  'machine/rest',
  'integration/messaging',
  'machine/fuzz',
  'machine/sqs/redelivery.property',
  'proof/upgrade',
  'proof/upgrade-protocols',
  'proof/upgrade-bucket',
  'releases/features',
  'system/regressions',
  'proof/outage',
  'proof/failover',
  'proof/bad-input',
  'integration/disk',
  'proof/queue-rules',
  'proof/client-death',
)

const common = {
  // These limits are for hangs. The longest random tests take 30 s on a slow machine whose cores are both busy,
  // and ten times as long with all their runs.
  testTimeout: process.env.MESHMQ_RUNS === 'all' ? 900_000 : 180_000,
  hookTimeout: 90_000,
  execArgv: workerFlags,
  pool: 'forks',
  ...nativeModules,
}

export default defineConfig({
  test: {
    // Projects must not inherit this (by `extends`), since a project's own value overrides the flag `--maxWorkers`.
    maxWorkers: 2,
    sequence: { sequencer: longestFirst(longest) },
    reporters: ['default', new SlowestFiles(), ...(report === undefined ? [] : [json])],
    projects: projects.map((project, index) => ({
      test: { ...common, ...project, exclude: projects.slice(0, index).flatMap(({ include }) => include) },
    })),
  },
})
