/** Gives the names of one run of a script a prefix that no other run has, and removes it from the results. */
import { createHash } from 'node:crypto'
import process from 'node:process'
import { readProperties, writeProperties } from '../../node/adapters/amqp/codec/properties.ts'
import type { Content } from '../../node/adapters/amqp/codec/types.ts'
import { type Message, show } from './scenario.ts'

let runs = 0

export class Names {
  readonly #prefix = `run${process.pid}-${++runs}-`

  /** Replaces `~` in all strings of the value. */
  apply<T>(value: T): T {
    if (typeof value === 'string') return value.replaceAll('~', this.#prefix) as T
    if (Array.isArray(value)) return value.map((each) => this.apply(each)) as T
    if (typeof value !== 'object' || value === null) return value
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, this.apply(each)])) as T
  }

  contentOf({ id, bytes, properties }: Message): Content {
    return { properties: writeProperties(this.apply(properties)), body: Buffer.alloc(bytes, `${id} `) }
  }

  /** Formats what the broker has sent, without the parts that differ between runs. */
  show(fields: object, content?: Content): string {
    const message = content && { body: showBody(content.body), ...readProperties(content.properties) }
    return show({ ...fields, ...message })
      .replaceAll(this.#prefix, '~')
      .replaceAll(/amq\.gen-[\w-]+/g, 'amq.gen')
      .replaceAll(/time: [\dT:.-]+Z/g, 'time')
  }
}

export function idOf(body: Uint8Array): number {
  return Number.parseInt(Buffer.from(body.subarray(0, 8)).toString(), 10)
}

function showBody(body: Uint8Array): string {
  return `#${idOf(body)} ${createHash('sha1').update(body).digest('hex').slice(0, 4)}`
}
