/** Logs each unsupported queue argument once. They are not errors: clients send many, and RabbitMQ accepts any. */
import type { Logger } from '../../../logging/logger.ts'
import type { Table } from '../codec/types.ts'
import { unknownArguments } from './queue-arguments.ts'

/** The most distinct unsupported queue arguments that are logged and remembered, since clients can send any number. */
const NAMES_MAX = 100

export class UnknownArguments {
  readonly #logger: Logger
  readonly #logged = new Set<string>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  log(queue: string, table: Table): void {
    for (const argument of unknownArguments(table)) {
      if (this.#logged.has(argument) || this.#logged.size >= NAMES_MAX) continue
      this.#logged.add(argument)
      this.#logger.warn('an argument of a queue has no effect', { argument, queue })
    }
  }
}
