/** The handle of a move task. As in SQS, it is base64 of a JSON object with a UUID and the ARN of the source queue. */
import { isObject, parseJson } from '../../../../wire/guards.ts'
import { invalidParameter, quoted } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { nameInArn, queueArn } from './names.ts'

const CHARACTERS_MAX = 2_048

/** The handle contains the id of the redrive, formatted as a UUID. */
export function taskHandleOf(call: Call, queue: string, redrive: number): string {
  const taskId = redrive
    .toString(16)
    .padStart(32, '0')
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  return Buffer.from(JSON.stringify({ taskId, sourceArn: queueArn(call, queue) })).toString('base64')
}

export function taskOf(handle: string): { readonly queue: string; readonly redrive: number } {
  const { taskId, sourceArn } = fieldsOf(Buffer.from(handle, 'base64').toString())
  const queue = typeof sourceArn === 'string' ? nameInArn(sourceArn) : undefined
  if (queue === undefined || typeof taskId !== 'string')
    throw invalidParameter(`${quoted(handle)} is not the handle of a move task.`)
  return { queue, redrive: Number(`0x${taskId.replaceAll('-', '')}`) }
}

function fieldsOf(json: string): Readonly<Record<string, unknown>> {
  const fields = json.length > CHARACTERS_MAX ? undefined : parseJson(json)
  return isObject(fields) ? fields : {}
}
