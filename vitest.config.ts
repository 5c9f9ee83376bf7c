import process from 'node:process'
import { defineConfig } from 'vitest/config'
import { SlowestFiles } from './test/support/slowest-files.ts'

/** Set by scripts/check.js, which reads the counts of passed, failed and skipped tests from the report. */
const report = process.env.MESHMQ_TEST_REPORT

const json: ['json', { outputFile?: string }] = ['json', { outputFile: report }]

const files = (...patterns: string[]) => patterns.map((pattern) => `test/${pattern}.test.ts`)

/** These tests may run the command line. */
const withProcesses = { globalSetup: 'test/cli/global-setup.ts' }

/**
 * A test file belongs to the first project that includes it, and the last project takes the rest. A project's name
 * begins with its tier, which a script of package.json runs (CONTRIBUTING.md). With `isolate: false`, files share a
 * process, so that the code is loaded and compiled once.
 */
const projects = [
  // These need programs that npm does not have (scripts/install-programs.js).
  { name: 'programs', include: files('programs/**/*'), ...withProcesses },
  { name: 'dashboard', include: files('dashboard/**/*') },
  { name: 'differential-kafka', include: files('differential/kafka/*') },
  { name: 'differential-redis', include: files('differential/redis/*') },
  { name: 'differential-sqs', include: files('differential/sqs/*') },
  { name: 'differential', include: files('differential/**/*') },
  // The tests of the tools that measure and inject faults, and the searches of the simulators.
  {
    name: 'full',
    include: files(
      'bench/**/*',
      'jepsen/{cluster,files,workers,workloads}/**/*',
      'jepsen/end-to-end',
      'sim/{selftest,sim}',
      'system/{mutations,system}',
    ),
    ...withProcesses,
  },
  // These fill the machine or the log to its limits, or count the work of that. Each takes seconds of CPU time.
  {
    name: 'scale-isolated',
    include: files('machine/{growth,apply/work-count,kafka/producers/limits}', 'storage/stalls'),
  },
  {
    name: 'scale',
    include: files(
      'replica/send-window',
      'machine/{limits,machine.property,rest,checkpoint/checkpoint,streams/limits}',
      'machine/{apply/{bounded-work,work-bound},delivery/{dead-letter-bounds,dedup-release}}',
      'machine/kafka/groups/limits',
      'machine/{redis,kafka/producers}/random',
      'releases/machine',
      'storage/{compaction-bound,compaction-cuts,level-store}',
    ),
    isolate: false,
  },
  // These replace modules, clocks or other process-wide state.
  {
    name: 'processes-isolated',
    include: files(
      'adapters/redis/expiry',
      'cli/check-lag',
      'client/connection/sockets',
      'peers/{peer-sockets,slow-links}',
      'proof/upgrade',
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
  // These observe or change process-wide state.
  {
    name: 'quick-isolated',
    include: files(
      'client/{closing-from-within,base/{logging,unawaited-promises}}',
      'replica/body-reader',
      'testing/two-packages',
    ),
  },
  {
    name: 'quick',
    include: files(
      '{client,config,logging,machine,raft,sim,storage,testing,tidy,wire}/**/*',
      '{auth,checkpointing,core,disk,gateway,listeners,members,net,peers,replica,requests,streams}/**/*',
      'tidy',
      'adapters/amqp/{ack-timeouts,codec,errors,large-bodies,local-replies,login,message,queue-arguments,unknown-arguments}',
      'adapters/amqp/definitions/*',
      'cli/{body,config-file,parse}',
      // The one file with three real nodes.
      'integration/messaging',
    ),
    isolate: false,
  },
  { name: 'processes', include: files('**/*'), isolate: false, ...withProcesses },
]

const common = {
  // These limits are for hangs. The longest random tests take 30 s on a slow machine whose cores are both busy,
  // and ten times as long with all their runs.
  testTimeout: process.env.MESHMQ_RUNS === 'all' ? 900_000 : 180_000,
  hookTimeout: 90_000,
  setupFiles: ['test/support/setup.ts'],
  pool: 'forks',
}

export default defineConfig({
  test: {
    // Projects must not inherit this (by `extends`), since a project's own value overrides the flag `--maxWorkers`.
    maxWorkers: 2,
    // Otherwise each project of each run would transform the sources again. The key is a file's content.
    experimental: { fsModuleCache: true },
    reporters: ['default', new SlowestFiles(), ...(report === undefined ? [] : [json])],
    projects: projects.map((project, index) => ({
      test: { ...common, ...project, exclude: projects.slice(0, index).flatMap(({ include }) => include) },
    })),
  },
})
