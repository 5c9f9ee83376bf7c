/** Logs each unsupported queue argument once. They are not errors: clients send many, and RabbitMQ accepts any. */
import type { Logger } from '../../../logging/logger.ts'
import type { Table } from '../codec/types.ts'
import { unknownArguments } from './queue-arguments.ts'

/** The limit of logged names, since clients can send any number of them. */
const NAMES_MAX = 100

export class UnknownArguments {
  readonly #logger: Logger
  readonly #told = new Set<string>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  tell(queue: string, table: Table): void {
    for (const argument of unknownArguments(table)) {
      if (this.#told.has(argument) || this.#told.size >= NAMES_MAX) continue
      this.#told.add(argument)
      this.#logger.warn('an argument of a queue has no effect', { argument, queue })
    }
  }
}
