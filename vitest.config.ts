import path from 'node:path'
import process from 'node:process'
import { defineConfig } from 'vitest/config'
import { LongestFirst } from './test/support/longest-first.ts'
import { SlowestFiles } from './test/support/slowest-files.ts'
import { fewerCollections, workerFlags } from './test/support/v8-flags.ts'
import { isInMemory, type Project, projectOf, testFiles, tierOf } from './test/tiers.ts'

/** The workers and the programs that they start strip and compile each source file only once. */
process.env.NODE_COMPILE_CACHE ??= path.join(import.meta.dirname, 'node_modules/.cache/compiled')

/** Set by scripts/check.js, which reads the counts of passed, failed and skipped tests from the report. */
const report = process.env.MESHMQ_TEST_REPORT

const json: ['json', { outputFile?: string }] = ['json', { outputFile: report }]

/** Files share a process, so that the code is loaded and compiled once. */
const shared = { isolate: false, execArgv: [...workerFlags, ...fewerCollections] }

const projects: Record<Project, object> = {
  'in-memory': shared,
  processes: shared,
  isolated: {},
  // `vi.mock` needs the module runner. The empty `experimental` replaces the one below, which turns the runner off.
  mocking: { experimental: {}, fsModuleCache: true, setupFiles: ['test/support/setup.ts'] },
}

const common = {
  // These limits are for hangs. The longest random tests take 30 s on a slow machine whose cores are both busy,
  // and ten times as long with all their runs.
  testTimeout: process.env.MESHMQ_RUNS === 'all' ? 900_000 : 180_000,
  hookTimeout: 90_000,
  execArgv: workerFlags,
  pool: 'forks',
  // Node loads the tests and the sources itself. Vitest's module runner would turn each use of an import into the call
  // of a getter, and would fetch each module from the main process.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ['test/support/setup-hooks.ts', 'test/support/setup.ts'],
}

/** `--mode TIER` selects the files of a tier. Without it, the mode is `test`, and vitest finds all files. */
export default defineConfig(({ mode }) => ({
  test: {
    // Projects must not inherit this (by `extends`), since a project's own value overrides the flag `--maxWorkers`.
    maxWorkers: 2,
    sequence: { sequencer: LongestFirst },
    reporters: ['default', new SlowestFiles(), ...(report === undefined ? [] : [json])],
    projects: Object.entries(projects).map(([name, options]) => {
      const include = testFiles.filter((file) => projectOf(file) === name && (mode === 'test' || tierOf(file) === mode))
      // The setup bundles the command line.
      const globalSetup = include.every(isInMemory) ? [] : ['test/cli/global-setup.ts']
      return { test: { ...common, ...options, name, include, globalSetup } }
    }),
  },
}))
