import process from 'node:process'
import { defineConfig } from 'vitest/config'

/** Set by scripts/check.js, which counts from the report what passed, failed and was skipped. */
const report = process.env.MESHMQ_TEST_REPORT

/** Tests that start processes by the dozen, fill disks, pack the package, or test the fault-injection suite: `npm run test:processes`. */
const ofProcesses = [
  'test/cli/{arguments,cluster,dev,end-to-end,operating,output,repair,start,watching}.test.ts',
  'test/integration/disk.test.ts',
  'test/jepsen/**/*.test.ts',
  'test/proof/**/*.test.ts',
  'test/sim/**/*.test.ts',
  'test/system/**/*.test.ts',
]

/** Tests that need programs which npm does not have (scripts/install-programs.js): `npm run test:programs`. */
const ofPrograms = ['test/programs/**/*.test.ts']
/** Tests that need a browser: `npm run test:dashboard`. */
const inBrowser = ['test/dashboard/**/*.test.ts']

/** These files share a process, so that the code is loaded and compiled once. */
const sharing = ['test/{client,integration,node,queue,raft,storage,wire}/**/*.test.ts']
/** The files among these that watch or change their whole process. */
const ofOwnProcess = [
  'test/client/{closing-from-within,floating,logging,sockets}.test.ts',
  'test/node/{bodies,peer-sockets,slow-lines}.test.ts',
  'test/queue/growth.test.ts',
  'test/storage/stalls.test.ts',
]

export default defineConfig({
  test: {
    // This limit is for tests that hang. The longest random tests take 30 s on a slow machine whose cores are both busy.
    testTimeout: 90_000,
    hookTimeout: 30_000,
    pool: 'forks',
    maxWorkers: 2,
    reporters: report === undefined ? ['default'] : ['default', ['json', { outputFile: report }]],
    projects: [
      {
        extends: true,
        test: {
          name: 'quick',
          include: ['test/**/*.test.ts'],
          exclude: [...sharing, ...ofProcesses, ...ofPrograms, ...inBrowser],
        },
      },
      {
        extends: true,
        test: { name: 'quick-shared', include: sharing, exclude: [...ofOwnProcess, ...ofProcesses], isolate: false },
      },
      { extends: true, test: { name: 'quick-own-process', include: ofOwnProcess } },
      // Each of these tests starts several Node processes, one behind the other: a slow machine needs a second or two for each.
      { extends: true, test: { name: 'processes', include: ofProcesses, hookTimeout: 90_000 } },
      { extends: true, test: { name: 'programs', include: ofPrograms } },
      { extends: true, test: { name: 'dashboard', include: inBrowser, testTimeout: 60_000, hookTimeout: 60_000 } },
    ],
  },
})
