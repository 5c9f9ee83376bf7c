/** Bounds the work of a transaction. All nodes count the same units, so they all stop it at the same point. */
import type { ErrorCode } from '../../../wire/errors.ts'

/**
 * The budget of one command, and of a script between two of its writes. A unit is a loop iteration or a call in the Lua
 * interpreter, or about 5 ns.
 */
export const COMMAND_UNITS_MAX = 20_000_000
/** The cost of looking up, adding or removing one element of a collection. */
export const ELEMENT_UNITS = 100
/** The cost of visiting one element of a range, in order. */
export const STEP_UNITS = 10
export const BYTES_PER_UNIT = 4

/** Ends a transaction and undoes all its writes. Unlike an error reply, a script cannot catch it. */
export class Abort {
  readonly code: ErrorCode
  readonly message: string

  constructor(code: ErrorCode, message: string) {
    this.code = code
    this.message = message
  }
}

/** The work or the memory has exceeded the transaction's budget, so a larger budget may let it pass. */
export class OverBudget extends Abort {
  readonly resource: 'total work' | 'work of a step' | 'memory'

  constructor(resource: OverBudget['resource'], subject: string, limit: string) {
    super('LimitExceeded', `the ${subject} has exceeded the limit of ${limit}, and has changed nothing`)
    this.resource = resource
  }
}

export class Meter {
  readonly #budget: number
  limit: number
  used = 0

  constructor(budget: number = COMMAND_UNITS_MAX) {
    this.#budget = budget
    this.limit = budget
  }

  /** Makes the whole budget available again, in addition to the work that is done. */
  renew(): void {
    this.limit = this.used + this.#budget
  }

  /** Counts work units, and throws `Abort` if the total exceeds the limit. Call it before doing the work. */
  charge(units: number): void {
    this.used += units
    if (this.used <= this.limit) return
    throw new OverBudget('work of a step', 'command or script', `${this.#budget} work units`)
  }

  chargeBytes(bytes: number): void {
    this.charge(Math.ceil(bytes / BYTES_PER_UNIT))
  }
}
