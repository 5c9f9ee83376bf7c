/** Shows the progress of a run: on a terminal one line that is updated, elsewhere a new line every ten seconds. */
export interface ProgressState {
  readonly phase: string
  readonly secondsLeft: number
  /** The number of completed operations. */
  readonly operations: number
  /** The number of operations that succeeded. */
  readonly ok: number
  /** Names of the active faults. */
  readonly faults: readonly string[]
  readonly leader: string | undefined
  /** The number of terms begun since the run began. */
  readonly elections: number
}

export interface Terminal {
  readonly isTTY?: boolean
  readonly columns?: number
  write(text: string): unknown
}

const TTY_MS = 250
const PLAIN_MS = 10_000
const COLUMNS = 100

const PHASES: Readonly<Record<string, string>> = {
  start: 'starting the nodes',
  setup: 'preparing the workload',
  heal: 'ending all faults',
  drain: 'reading the remaining messages',
  agree: "comparing the nodes' states",
  check: 'checking the results',
}

export function progressLine({ phase, secondsLeft, operations, ok, faults, leader, elections }: ProgressState): string {
  const parts = [
    phase === 'faults' ? `${Math.ceil(secondsLeft)} s left` : (PHASES[phase] ?? phase),
    `${operations} operations (${operations - ok} unsuccessful)`,
    `leader ${leader ?? 'none'}`,
    `${elections} ${elections === 1 ? 'election' : 'elections'}`,
    faults.length === 0 ? 'no fault now' : `now: ${faults.join(' + ')}`,
  ]
  return parts.join(', ')
}

export class Progress {
  readonly #terminal: Terminal
  readonly #state: () => ProgressState
  #timer: NodeJS.Timeout | undefined
  #lastPhase = ''

  constructor(terminal: Terminal, state: () => ProgressState) {
    this.#terminal = terminal
    this.#state = state
  }

  start(): void {
    this.#timer = setInterval(() => this.#print(), this.#terminal.isTTY === true ? TTY_MS : PLAIN_MS)
  }

  /** Prints a line at once when a new phase begins. */
  phase(): void {
    if (this.#timer !== undefined) this.#print()
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#timer = undefined
    if (this.#terminal.isTTY === true) this.#terminal.write('\r\x1b[K')
  }

  #print(): void {
    const state = this.#state()
    const line = progressLine(state)
    if (this.#terminal.isTTY !== true) return void this.#terminal.write(`${line}\n`)
    // The last line of the former phase stays on the screen.
    const before = state.phase === this.#lastPhase || this.#lastPhase === '' ? '' : '\n'
    this.#lastPhase = state.phase
    const columns = (this.#terminal.columns ?? COLUMNS) - 1
    this.#terminal.write(`${before}\r\x1b[K${line.slice(0, columns)}`)
  }
}
