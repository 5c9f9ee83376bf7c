/**
 * Controls a node's wall clock with libfaketime, which reads its setting from a file. The monotonic clock stays right,
 * as on a machine whose date is set or whose clock drifts.
 */
import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Where the packages of Debian and its relatives, of Fedora, and builds from source install libfaketime. */
const folders = [
  ...['/usr/lib', '/usr/lib64', '/usr/local/lib', '/opt/homebrew/lib'].flatMap((base) => [
    base,
    join(base, 'faketime'),
  ]),
  ...['x86_64', 'aarch64'].map((machine) => `/usr/lib/${machine}-linux-gnu/faketime`),
]
/** The multi-threaded variant of libfaketime. */
const LIBRARY = 'libfaketimeMT.so.1'

/** Returns the path of libfaketime, or undefined if it is not installed. */
export function findFakeTime(): string | undefined {
  return folders.map((folder) => join(folder, LIBRARY)).find(existsSync)
}

export interface ClockSetting {
  /** The current difference to the machine's clock, in milliseconds. */
  readonly offsetMs: number
  /** How many seconds pass on the node's clock per real second. */
  readonly rate: number
  /** When the process was started, by the machine's clock. libfaketime applies the rate from that moment on. */
  readonly startedAt: number
}

/**
 * The environment that a node's process needs so that `setFakeClock(file)` can set its clock. Throws if libfaketime is
 * not installed.
 */
export function fakeClockLaunch(file: string): { readonly env: Readonly<Record<string, string>> } {
  const library = findFakeTime()
  if (library === undefined) throw new Error('libfaketime is not installed')
  if (!existsSync(file)) writeFileSync(file, settingText(0, 1))
  return {
    env: {
      LD_PRELOAD: library,
      FAKETIME_TIMESTAMP_FILE: file,
      // libfaketime rereads its settings file at most once per second.
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
      // libfaketime leaves the timestamps of files unchanged.
      NO_FAKE_STAT: '1',
    },
  }
}

/** Sets the clock. The change takes effect within a second. */
export function setFakeClock(file: string, { offsetMs, rate, startedAt }: ClockSetting): void {
  const passedMs = Date.now() - startedAt
  writeFileSync(`${file}.new`, settingText(offsetMs - (rate - 1) * passedMs, rate))
  renameSync(`${file}.new`, file)
}

/** The text always contains a rate, since libfaketime would otherwise keep the last one. */
function settingText(offsetMs: number, rate: number): string {
  const sign = offsetMs < 0 ? '-' : '+'
  return `${sign}${(Math.abs(offsetMs) / 1000).toFixed(3)} x${rate.toFixed(3)}\n`
}
