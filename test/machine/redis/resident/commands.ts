/** Short forms of transactions with raw commands and conversions. */
import { jobIdOf } from '../../../../node/machine/redis/frameworks/job-ids.ts'
import type { KeyContent, RedisTransaction } from '../../../../wire/redis/operations.ts'

/** A string is split at its spaces. */
export type Command = string | readonly string[]

export function multi(...commands: Command[]): RedisTransaction {
  const argsOf = (command: Command) => (typeof command === 'string' ? command.split(' ') : command)
  return { operations: [], commands: commands.map((each) => ({ database: 0, isResp3: false, args: argsOf(each) })) }
}

export const script = (...lines: string[]) => ['EVAL', lines.join('\n'), '0']
export const call = (command: string) => `redis.call('${command.replaceAll(' ', "', '")}')`

/** The transaction that begins the conversion of a queue or stream, or that carries the given piece. */
export function piece(key: string, fields: Partial<KeyContent> = {}): RedisTransaction {
  return { operations: [], contents: [{ database: 0, key, version: '', type: 'list', from: 0, items: [], ...fields }] }
}

/** The push of one job to a list that is a queue. */
export const lpush = (name: string, job = '') =>
  ({ operations: [{ type: 'push', name, end: 'left', count: 1, jobId: jobIdOf(name, job) }] }) as const
