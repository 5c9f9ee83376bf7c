/**
 * The differences from RabbitMQ that a scenario could show. Each is deliberate, and docs/reference/rabbitmq.md
 * describes it under the same title. A step that would show one is left out.
 */
import type { Table } from '../../node/adapters/amqp/codec/types.ts'
import type { Action } from './channel.ts'
import { isMethod } from './scenario.ts'

export interface Context {
  /** The earlier actions since the channel was opened. */
  readonly history: readonly Action[]
  /** The arguments of the script's queues, by name. */
  readonly queues: ReadonlyMap<string, Table>
  readonly consumers: number
  readonly unacknowledged: number
}

interface Difference {
  readonly title: string
  readonly excludes?: (action: Action, context: Context) => boolean
  /** The action behaves as in RabbitMQ only if the client is still connected, so the client awaits its reply. */
  readonly needsClient?: (action: Action) => boolean
}

export const differences: readonly Difference[] = [
  {
    // Whether another connection holds a message of the queue cannot be told from this channel's history.
    title: '`if-unused` is stricter than in RabbitMQ',
    excludes: (action) => isMethod(action, 'queue.delete') && action.method.ifUnused,
  },
  {
    // RabbitMQ applies the parts one by one: a full queue rejects only some, and it delivers between them.
    title: 'Transactions are atomic',
    excludes: (action, { history, queues, consumers }) => {
      if (!isMethod(action, 'tx.commit')) return false
      const open = history.slice(history.findLastIndex((each) => isMethod(each, 'tx.commit', 'tx.rollback')) + 1)
      const settles = open.filter(({ kind }) => kind === 'settle').length
      if (consumers > 0 && settles > 1) return true
      const dependsOnOrder = (consumers > 0 && hasPriorities(queues)) || (consumers > 1 && settles > 0)
      return hasUncommitted(history) && (dependsOnOrder || some(queues, rejectsWhenFull))
    },
  },
  {
    title: 'The messages of a transaction are routed at the commit',
    excludes: (action, { history }) => changesRoutes(action) && hasUncommitted(history),
  },
  {
    title: 'A requeue drops no messages',
    excludes: (action, { queues }) =>
      isMethod(action, 'basic.get', 'basic.consume') &&
      !action.method.noAck &&
      dropsWhenFull(queues.get(action.method.queue) ?? {}),
  },
  {
    title: 'A full priority queue drops its oldest message',
    excludes: (action, { queues }) =>
      isMethod(action, 'basic.publish') &&
      action.message!.properties.priority !== undefined &&
      some(queues, (table) => dropsWhenFull(table) && 'x-max-priority' in table),
  },
  {
    title: 'A single active consumer',
    excludes: (action, { queues }) => {
      if (isMethod(action, 'basic.cancel')) return some(queues, hasOneActive)
      if (!isMethod(action, 'basic.get', 'basic.consume') || !hasOneActive(queues.get(action.method.queue) ?? {}))
        return false
      return action.method.name === 'basic.get' || 'x-priority' in action.method.arguments
    },
  },
  {
    title: '`x-dead-letter-routing-key` removes the header `CC`',
    excludes: (action, { queues }) =>
      isMethod(action, 'basic.publish') &&
      action.message!.properties.headers?.CC !== undefined &&
      some(queues, (table) => 'x-dead-letter-routing-key' in table),
  },
  {
    title: 'A consumer in no-ack mode ignores the prefetch of its channel',
    excludes: (action, { history }) => [isNoAckConsume, isGlobalQos].every((test) => [...history, action].some(test)),
  },
  {
    // Quorum queues return them in the order of the requeues.
    title: 'Requeued messages',
    excludes: (action, { queues, unacknowledged }) =>
      isMethod(action, 'basic.get') && unacknowledged > 0 && some(queues, isQuorum),
  },
  {
    title: 'Priorities in quorum queues are strict',
    excludes: (action, { queues }) =>
      isMethod(action, 'basic.publish') && action.message!.properties.priority !== undefined && some(queues, isQuorum),
  },
  {
    title: 'A `basic.get` in no-ack mode keeps the message',
    needsClient: (action) => isMethod(action, 'basic.get') && action.method.noAck,
  },
]

export function isExcluded(action: Action, context: Context): boolean {
  return differences.some(({ excludes }) => excludes?.(action, context))
}

export function needsClient(action: Action): boolean {
  return differences.some((difference) => difference.needsClient?.(action))
}

export function hasPriorities(queues: Context['queues']): boolean {
  return some(queues, (table) => 'x-max-priority' in table)
}

function some(queues: Context['queues'], test: (table: Table) => boolean): boolean {
  return [...queues.values()].some(test)
}

function isQuorum(table: Table): boolean {
  return table['x-queue-type'] === 'quorum'
}

function hasOneActive(table: Table): boolean {
  return table['x-single-active-consumer'] === true
}

function isNoAckConsume(action: Action): boolean {
  return isMethod(action, 'basic.consume') && action.method.noAck
}

function isGlobalQos(action: Action): boolean {
  return isMethod(action, 'basic.qos') && action.method.global
}

function hasUncommitted(history: readonly Action[]): boolean {
  const last = history.findLast((each) => isMethod(each, 'basic.publish', 'tx.commit', 'tx.rollback'))
  return last !== undefined && isMethod(last, 'basic.publish') && history.some((each) => isMethod(each, 'tx.select'))
}

/** A cancel may auto-delete a queue. */
function changesRoutes(action: Action): boolean {
  if (isMethod(action, 'queue.declare', 'exchange.declare')) return !action.method.passive
  return action.kind === 'send' && /bind$|delete$|cancel$/.test(action.method.name)
}

function isLimited(table: Table): boolean {
  return 'x-max-length' in table || 'x-max-length-bytes' in table
}

function dropsWhenFull(table: Table): boolean {
  return isLimited(table) && (table['x-overflow'] ?? 'drop-head') === 'drop-head'
}

function rejectsWhenFull(table: Table): boolean {
  return isLimited(table) && !dropsWhenFull(table)
}
