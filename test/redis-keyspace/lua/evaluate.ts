/** Runs scripts on a keyspace in memory. */
import { Abort, Meter } from '../../../node/redis-keyspace/base/meter.ts'
import { dataCommands } from '../../../node/redis-keyspace/commands/data.ts'
import { scriptCommands } from '../../../node/redis-keyspace/commands/scripts.ts'
import { MemoryKeyspace } from '../memory-keyspace.ts'

export function newKeyspace() {
  return new MemoryKeyspace({ ...dataCommands, ...scriptCommands })
}

/** Returns the script's reply, or the `Abort` that has ended it. */
export function evaluate(source: string, units?: number, keyspace = newKeyspace()) {
  return orAbort(() => keyspace.run(['EVAL', source, '0'], false, new Meter(units)))
}

export function orAbort<Result>(work: () => Result): Result | Pick<Abort, 'code' | 'message'> {
  try {
    return work()
  } catch (thrown) {
    if (thrown instanceof Abort) return { code: thrown.code, message: thrown.message }
    throw thrown
  }
}
