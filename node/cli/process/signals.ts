/**
 * The stop signals: SIGTERM, SIGINT (Ctrl-C) and SIGHUP (the terminal is gone), and on Windows SIGBREAK (Ctrl-Break).
 * The first one requests a graceful stop. A later one ends the process at once.
 */
import { readFileSync } from 'node:fs'
import { constants } from 'node:os'

/**
 * Stop signals within this many milliseconds after the first one do not force an exit. One Ctrl-C may arrive twice,
 * since the terminal sends it to the node and also to npm, which passes it on.
 */
const SAME_REQUEST_MS = 500

export interface StopRequest {
  /** Resolves with the name of the first stop signal that the process receives. */
  readonly made: Promise<NodeJS.Signals>
  readonly isMade: boolean
}

let request: StopRequest | undefined

/** The first call installs the signal handlers. */
export function stopRequest(): StopRequest {
  request ??= installHandlers()
  return request
}

function installHandlers(): StopRequest {
  let atMs: number | undefined
  const { promise: made, resolve: resolveMade } = Promise.withResolvers<NodeJS.Signals>()
  const onSignal = (signal: NodeJS.Signals): void => {
    atMs ??= performance.now()
    resolveMade(signal)
    // A repeated stop signal ends the process at once, with the exit code that shells use for that signal. The handler
    // must exit by itself, because the signal alone would not end process 1 of a container.
    if (performance.now() - atMs > SAME_REQUEST_MS) process.exit(128 + constants.signals[signal])
  }
  const missed = missedSignal()
  process.on('SIGTERM', onSignal).on('SIGINT', onSignal).on('SIGBREAK', onSignal)
  process.on('SIGHUP', isHangupIgnored() ? () => {} : onSignal)
  if (missed !== undefined) onSignal(missed)
  return {
    made,
    get isMade() {
      return atMs !== undefined
    },
  }
}

/**
 * Returns the stop signal that arrived before any JavaScript ran, if there was one.
 *
 * At that stage Node handles SIGTERM and SIGINT by removing its own handler and raising the signal again. An ordinary
 * process dies, but process 1 of a container survives. So in process 1, a missing handler shows that its signal has
 * arrived. Returns undefined if modules were preloaded, since they may have removed handlers too.
 */
function missedSignal(): NodeJS.Signals | undefined {
  const nodeOptions = [...process.execArgv, process.env.NODE_OPTIONS ?? ''].join(' ')
  if (process.pid !== 1 || /(^|\s)(-r|--require|--import|--loader|--experimental-loader)\b/.test(nodeOptions))
    return undefined
  const handled = /^SigCgt:\s*([0-9a-f]+)/m.exec(readProc('self/status'))?.[1]
  if (handled === undefined) return undefined
  const missing = (['SIGTERM', 'SIGINT'] as const).filter((signal) => !hasSignal(handled, signal))
  return missing.length === 1 ? missing[0] : undefined
}

/** Whether the signal's bit is set in a hexadecimal signal mask from /proc/PID/status, such as `SigIgn`. */
function hasSignal(mask: string, signal: NodeJS.Signals): boolean {
  return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n
}

/**
 * Whether the process should ignore SIGHUP, because it was started with `nohup` or a similar tool. This cannot be read
 * directly, since Node resets all signals before any JavaScript runs.
 *
 * Any one of three signs counts. The shell variable `_` names nohup, and was not inherited from the parent. Or standard
 * input is write-only, as nohup leaves it. Or the parent process ignores SIGHUP.
 */
function isHangupIgnored(): boolean {
  const named = /(?:^|\0)_=([^\0]*\/)?nohup(?=\0|$)/
  if (named.test(`_=${process.env._ ?? ''}`) && !named.test(readProc(`${process.ppid}/environ`))) return true
  const isWriteOnly = (/^flags:\s*(\d+)/m.exec(readProc('self/fdinfo/0'))?.[1] ?? '').endsWith('1')
  const ignoredByParent = /^SigIgn:\s*([0-9a-f]+)/m.exec(readProc(`${process.ppid}/status`))?.[1]
  return isWriteOnly || (ignoredByParent !== undefined && hasSignal(ignoredByParent, 'SIGHUP'))
}

/** Returns an empty string on systems without /proc. */
function readProc(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, 'utf8')
  } catch {
    return ''
  }
}
