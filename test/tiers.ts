/**
 * Decides for each test file which command runs it (its tier), and in what kind of process (its project). The folder
 * says what a file needs, and its measured time in durations.json says how often it is run (ADR 18).
 */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'

/** The seconds of each file that takes at least `LISTED_SECONDS_MIN`. A new file counts as fast until it is measured. */
export const DURATIONS_FILE = path.join(import.meta.dirname, 'durations.json')
export const LISTED_SECONDS_MIN = 0.5
export const durations: Readonly<Record<string, number>> = JSON.parse(readFileSync(DURATIONS_FILE, 'utf8'))

/** `npm test` takes the fastest in-memory files whose listed times add up to this many seconds. */
const QUICK_SECONDS = 25
/** CI takes the fastest files with ports or processes in the same way, besides those of `alwaysInCi`. */
const PROCESSES_SECONDS = 30

/** Tiers that consist of whole folders or single files, whatever their time. Most need other programs. */
const suites = {
  tidy: ['tidy', 'tidy/'],
  programs: ['programs/'],
  frameworks: ['frameworks/'],
  'job-frameworks': ['frameworks/job-frameworks'],
  dashboard: ['dashboard/'],
  identity: ['identity/'],
  outbox: ['outbox/'],
  memory: ['memory/fill/'],
  differential: ['differential/'],
  'differential-kafka': ['differential/kafka/'],
  'differential-redis': ['differential/redis/'],
  'differential-sqs': ['differential/sqs/'],
  tools: words(
    `bench/ jepsen/ machine/highest-limits releases/types sim/selftest sim/sim system/mutations system/system`,
  ),
} as const

export type Tier = keyof typeof suites | 'quick' | 'scale' | 'processes' | 'slow'
export type Project = 'in-memory' | 'processes' | 'isolated' | 'mocking'

/** These need no port and no child process. All other files may use both. */
const inMemory = words(`
  auth/ checkpointing/ client/ config/ core/ disk/ gateway/ listeners/ logging/ machine/ members/ memory/ net/ peers/
  raft/ redis-keyspace/ replica/ requests/ sim/ storage/ streams/ testing/ tidy tidy/ wire/
  adapters/amqp/ack-timeouts adapters/amqp/codec adapters/amqp/definitions/ adapters/amqp/errors
  adapters/amqp/large-bodies adapters/amqp/local-replies adapters/amqp/login adapters/amqp/message
  adapters/amqp/queue-arguments adapters/amqp/unknown-arguments
  bucket/backups bucket/claims bucket/losses bucket/nodes bucket/readers bucket/verdicts
  cli/body cli/config-file cli/parse releases/machine`)
/** The exceptions in the folders of `inMemory`. */
const withProcesses = words(`
  client/connection/sockets client/ws/frame-writer client/ws/read-small-frames memory/fill/ net/certificate-renewal
  net/frame-sockets peers/dialer peers/mesh peers/peer-sockets peers/slow-links storage/kill storage/shortage-retry
  storage/process-lock storage/volume-space testing/process`)

/** CI runs these however long they take. */
const alwaysInCi = words('proof/ releases/ embedding/ adapters/redis/resident system/steps/')
/** The exceptions, which take a minute or more each. CI keeps the rolling upgrade and the failovers with the SDK. */
const longProofs = words('proof/client-death proof/outage proof/upgrade-bucket proof/upgrade-protocols')

/**
 * These in-memory files must reach a real limit, so they have no smaller size. They test bounds on work and memory,
 * and what happens at them. The full check runs them with the other in-memory files, and CI does not.
 */
const atRealLimits = words(`
  bucket/readers machine/apply/bounded-work machine/apply/work-bound machine/delivery/dead-letter-bounds machine/limits
  machine/redis/lengths machine/streams/limits replica/send-window machine/apply/work-count machine/growth
  machine/checkpoint/deferred-work machine/checkpoint/large-state machine/kafka/producers/limits storage/compaction-bound
  storage/stalls`)

/**
 * These get a process of their own. They observe or replace process-wide state, or leave a heap that would slow down
 * the garbage collection for later files.
 */
const isolated = words(`
  adapters/redis/browsing-cost adapters/redis/expiry bench/ cli/check-lag cli/unsupported client/base/logging client/base/unawaited-promises client/connection/sockets
  deploy/ differential/ jepsen/application/ jepsen/cluster/ jepsen/end-to-end jepsen/files/ jepsen/workers/ jepsen/workloads/
  machine/apply/work-count machine/growth machine/highest-limits machine/kafka/producers/limits machine/long-queues
  memory/fill/ peers/peer-sockets peers/slow-links proof/upgrade releases/types replica/body-reader runtimes/
  sim/selftest sim/sim storage/stalls system/ tidy`)
/** These call `vi.mock`. */
const mocking = words('runtimes/hidden-socket')

/** All test files, as paths from the root of the repository, with the slowest first. */
export const testFiles: readonly string[] = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file.replaceAll(path.sep, '/')}`)
  .sort((a, b) => secondsOf(b) - secondsOf(a) || (a < b ? -1 : 1))

const isFullCheck = process.env.MESHMQ_RUNS === 'all'
const timed = testFiles.filter((file) => suiteOf(file) === undefined && !isIn(alwaysInCi, file))
const quick = fastest(timed.filter(isInMemory), QUICK_SECONDS)
const inCi = fastest(
  timed.filter((file) => !isInMemory(file)),
  PROCESSES_SECONDS,
)

export function tierOf(file: string): Tier {
  const suite = suiteOf(file)
  if (suite !== undefined) return suite
  if (isIn(atRealLimits, file)) return isFullCheck ? 'scale' : 'slow'
  if (isIn(longProofs, file)) return isFullCheck ? 'processes' : 'slow'
  if (isInMemory(file)) return quick.has(file) ? 'quick' : 'scale'
  return inCi.has(file) || isIn(alwaysInCi, file) ? 'processes' : 'slow'
}

export function projectOf(file: string): Project {
  if (isIn(mocking, file)) return 'mocking'
  if (isIn(isolated, file)) return 'isolated'
  return isInMemory(file) ? 'in-memory' : 'processes'
}

/** The entries of the lists above that name no file. */
export function staleNames(): string[] {
  const names = [
    Object.values(suites).flat(),
    inMemory,
    withProcesses,
    alwaysInCi,
    longProofs,
    atRealLimits,
    isolated,
    mocking,
  ].flat()
  return names.filter((name) => !testFiles.some((file) => isIn([name], file)))
}

function secondsOf(file: string): number {
  return durations[file] ?? 0
}

function fastest(files: readonly string[], secondsMax: number): Set<string> {
  let sum = 0
  return new Set(
    files.toReversed().filter((file) => {
      sum += secondsOf(file)
      return sum <= secondsMax
    }),
  )
}

/** The last suite that has the file, so that a subfolder follows its folder. */
function suiteOf(file: string): Tier | undefined {
  return (Object.keys(suites) as (keyof typeof suites)[]).findLast((suite) => isIn(suites[suite], file))
}

export function isInMemory(file: string): boolean {
  return isIn(inMemory, file) && !isIn(withProcesses, file)
}

/** A name is a folder with its slash, or a file without `.test.ts`. */
function isIn(names: readonly string[], file: string): boolean {
  return names.some((name) => (name.endsWith('/') ? file.startsWith(`test/${name}`) : file === `test/${name}.test.ts`))
}

function words(text: string): string[] {
  return text.trim().split(/\s+/)
}
