/** The rows of the table of calls in docs/reference/permissions-by-call.md, and how to make each call. */
import { readFileSync } from 'node:fs'
import { finePermissions } from '../../../../wire/model/permissions/types.ts'
import { tableRows } from '../../../tidy/documents.ts'
import { amqpCalls } from './amqp-calls.ts'
import { snsCalls, sqsCalls } from './aws-calls.ts'
import { kafkaCalls } from './kafka-calls.ts'
import { redisCalls } from './redis-calls.ts'
import type { Calls, Names } from './scene.ts'
import { httpCalls, sdkCalls } from './sdk-calls.ts'

export const protocols: Record<string, Calls> = {
  SDK: sdkCalls,
  HTTP: httpCalls,
  AMQP: amqpCalls,
  Kafka: kafkaCalls,
  SQS: sqsCalls,
  SNS: snsCalls,
  Redis: redisCalls,
}

/** One of the permissions is needed for the name with this role, or for `some` name. */
export interface Requirement {
  readonly permissions: readonly string[]
  readonly role: keyof Names | 'some'
}

/** Parses a cell such as "`read` and `write`; `write` for the target; any for the group". */
function requirementsOf(cell: string): Requirement[] {
  return (cell === 'Nothing' ? [] : cell.split('; ')).flatMap((part) => {
    const [, list, role] = /^(.*?)(?: for (?:the )?(source|target|topic|group|some)(?: name)?)?$/.exec(part)!
    return list!.split(/, | and /).map((each) => {
      const permissions = /^any$/i.test(each)
        ? finePermissions
        : each.split(' or ').map((name) => name.replaceAll('`', ''))
      const isOfTopics = ['publish', 'subscribe', 'respond'].includes(permissions[0]!)
      return { permissions, role: (role ?? (isOfTopics ? 'topic' : 'object')) as Requirement['role'] }
    })
  })
}

const page = readFileSync(new URL('../../../../docs/reference/permissions-by-call.md', import.meta.url), 'utf8')
export const rows = tableRows(page, 'Protocol')!.flatMap(([protocol, calls, needs]) =>
  calls!.split(', ').map((call) => ({
    protocol: protocol!,
    call: call.replaceAll('`', ''),
    needs: needs!,
    requirements: requirementsOf(needs!),
  })),
)
