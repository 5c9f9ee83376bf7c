/** Helpers for commands such as GET, TTL and XLEN, which build their reply from the `describe` operation. */

import type { OperationFields } from '../../../../wire/redis/operations.ts'
import type { KeyDescription } from '../../../../wire/redis/results.ts'
import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import { succeeded, wrongType } from '../../../redis-keyspace/base/errors.ts'
import type { Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'
import type { PlannedCommand } from '../command.ts'
import type { Reads } from '../execution/reads.ts'

type Fields = OperationFields['describe']

export function describing(
  reply: (key: KeyDescription, reads: Reads, args: Args) => Reply | Promise<Reply>,
  arity = 2,
  fields: Fields = {},
): PlannedCommand {
  return {
    arity,
    keys: [1, 1],
    flags: ['readonly'],
    plan(plan, args) {
      const result = plan.add({ type: 'describe', name: plan.name(args[1]), ...fields })
      return () => reply(succeeded(result()), plan.reads, args)
    },
  }
}

/** Defines a command whose arguments are all keys. */
export function describingAll(
  reply: (keys: KeyDescription[], reads: Reads) => Reply | Promise<Reply>,
  fields: Fields = {},
): PlannedCommand {
  return {
    arity: -2,
    keys: [1, -1],
    flags: ['readonly'],
    plan(plan, args) {
      const names = args.slice(1).map((key) => plan.name(key))
      const results = names.map((name) => plan.add({ type: 'describe', name, ...fields }))
      return () =>
        reply(
          results.map((result) => succeeded(result())),
          plan.reads,
        )
    },
  }
}

export function lengthOf(expected: 'list' | 'stream'): PlannedCommand {
  return describing((key) => {
    const value = key.value as Value | undefined
    if (typeof value === 'object' && value.type === expected) return value.size
    const { kind, length } = key.shadowed ?? key
    return kind === expected || kind === 'none' ? length : wrongType
  })
}
