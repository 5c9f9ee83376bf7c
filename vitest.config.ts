import process from 'node:process'
import { defineConfig } from 'vitest/config'
import { SlowestFiles } from './test/support/slowest-files.ts'

/** Set by scripts/check.js, which counts from the report what passed, failed and was skipped. */
const report = process.env.MESHMQ_TEST_REPORT

const json: ['json', { outputFile?: string }] = ['json', { outputFile: report }]

const files = (...patterns: string[]) => patterns.map((pattern) => `test/${pattern}.test.ts`)

/** Most of these tests start several Node processes, one after another: a slow machine needs a second or two for each. */
const withProcesses = { hookTimeout: 90_000, globalSetup: 'test/cli/global-setup.ts' }

/**
 * A test file belongs to the first project that includes it, and the last project takes the rest. A project's name
 * begins with its tier, which a script of package.json runs (CONTRIBUTING.md). With `isolate: false`, files share a
 * process, so that the code is loaded and compiled once.
 */
const projects = [
  // These need programs that npm does not have (scripts/install-programs.js).
  { name: 'programs', include: files('programs/**/*'), ...withProcesses },
  { name: 'dashboard', include: files('dashboard/**/*'), testTimeout: 60_000, hookTimeout: 60_000 },
  // The tests of the tools that measure and inject faults, and the searches of the simulators.
  {
    name: 'full',
    include: files(
      'bench/**/*',
      'jepsen/{cluster,files,workers,workloads}/**/*',
      'jepsen/end-to-end',
      'sim/{selftest,sim}',
      'system/{breaks,system}',
    ),
    ...withProcesses,
  },
  // The files that need a port or a child process, in folders where the others do not.
  {
    name: 'processes-exceptions',
    include: files(
      'client/{frame-writer,read-in-turns,read-small-frames,sockets}',
      'node/{dialer,frame-sockets,mesh,peer-sockets,slow-lines}',
      'storage/{kill,patience,volume-space}',
      'testing/process',
      'integration/disk',
    ),
    ...withProcesses,
  },
  // These watch or change their whole process.
  {
    name: 'quick-isolated',
    include: files(
      'client/{closing-from-within,floating,logging}',
      'node/bodies',
      'queue/{growth,work-count}',
      'storage/stalls',
      '{config,testing}/**/*',
    ),
  },
  {
    name: 'quick',
    include: files(
      '{client,node,queue,raft,sim,storage,tidy,wire}/**/*',
      'tidy',
      'amqp/{ack-timeouts,answers,codec,large-bodies,login,message,names,queue-arguments,refusals,unknown-arguments}',
      'cli/{body,config-file,parse}',
      'releases/machine',
      // The one file with three real nodes.
      'integration/messaging',
    ),
    isolate: false,
  },
  { name: 'processes-shared', include: files('integration/**/*', 'jepsen/check/**/*'), isolate: false },
  { name: 'processes', include: files('**/*'), ...withProcesses },
]

export default defineConfig({
  test: {
    // This limit is for tests that hang. The longest random tests take 30 s on a slow machine whose cores are both busy.
    testTimeout: 90_000,
    hookTimeout: 30_000,
    pool: 'forks',
    maxWorkers: 2,
    reporters: ['default', new SlowestFiles(), ...(report === undefined ? [] : [json])],
    projects: projects.map((project, index) => ({
      extends: true,
      test: { ...project, exclude: projects.slice(0, index).flatMap(({ include }) => include) },
    })),
  },
})
