/**
 * The body and properties of a message. They are decoded on first access, so a message that is only forwarded or
 * acknowledged costs no decoding.
 */

import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { decodeTyped } from '../../wire/message/content-type.ts'
import { type KafkaFields, kafkaFieldsOf } from '../../wire/message/kafka-properties.ts'
import { decodeBody, decodeMessage, type Headers, type MessageProperties } from '../../wire/message/message.ts'
import { Tag } from '../../wire/values/tokens.ts'
import { type StandardSchema, type ValidationResult, validateBody } from './schema.ts'

const nothing = new Uint8Array(0)
const noParts = { body: nothing, properties: undefined }
const notDecoded = Symbol('not decoded')

export abstract class LazyContent {
  #bytes: Uint8Array
  #parts: { readonly body: Uint8Array; readonly properties: MessageProperties | undefined } | undefined
  #body: unknown = notDecoded
  #validationError: MeshError | undefined

  abstract readonly id: string
  abstract readonly topic: string
  abstract readonly attempt: number
  abstract readonly timestamp: Date

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  /** The whole encoded message, which an adapter passes on. */
  static bytesOf(content: LazyContent): Uint8Array {
    return content.#bytes
  }

  /** Like `bytesOf`, but leaves the message without a body and properties, so that its bytes can be collected. */
  static takeBytes(content: LazyContent): Uint8Array {
    const bytes = content.#bytes
    content.#bytes = nothing
    content.#parts = noParts
    return bytes
  }

  /** Releases the message's bytes. Body and properties cannot be read afterwards. */
  protected forgetBytes(): void {
    this.#bytes = nothing
    this.#parts = undefined
  }

  get raw(): Uint8Array {
    const { body } = this.#read()
    if (this.contentType === undefined) return body
    try {
      const bytes = decodeBody(body)
      return bytes instanceof Uint8Array ? bytes : body
    } catch {
      return body
    }
  }

  get body(): unknown {
    if (this.#validationError !== undefined) throw this.#validationError
    if (this.#body === notDecoded) {
      const { body } = this.#read()
      const { contentType } = this
      try {
        const value = decodeBody(body)
        const isTyped = contentType !== undefined && value instanceof Uint8Array
        this.#body = isTyped ? decodeTyped(value, contentType) : value
      } catch (error) {
        throw undecodable(this, error)
      }
    }
    return this.#body
  }

  get headers(): Headers {
    return this.#read().properties?.headers || {}
  }

  get contentType(): string | undefined {
    return this.#read().properties?.contentType ?? undefined
  }

  get correlationId(): string | undefined {
    return this.#read().properties?.correlationId ?? undefined
  }

  get replyTo(): string | undefined {
    return this.#read().properties?.replyTo ?? undefined
  }

  get scheduledFor(): Date | undefined {
    const ms = this.#read().properties?.scheduledFor
    return typeof ms === 'number' ? new Date(ms) : undefined
  }

  get kafka(): KafkaFields | undefined {
    if (!this.areHeadersReadable) return undefined
    const { body, properties } = this.#read()
    const fields = kafkaFieldsOf((properties as { kafka?: unknown } | undefined)?.kafka, this.timestamp.getTime())
    return fields && body[0] === Tag.nil ? { ...fields, isTombstone: true } : fields
  }

  /** Whether `headers` and the other properties can be decoded. The body stays encoded. */
  get areHeadersReadable(): boolean {
    try {
      return this.#read() !== undefined
    } catch {
      return false
    }
  }

  /** The decoding or validation error of the message, if any. Reading this decodes the whole message. */
  get problem(): MeshError | undefined {
    try {
      void this.body
      return undefined
    } catch (error) {
      return error as MeshError
    }
  }

  /**
   * Validates the body, and replaces it with the schema's output. If the body is invalid, `problem` returns the error
   * from then on. Returns a promise if the validator is asynchronous.
   */
  validate(schema: StandardSchema, subject?: string): Promise<void> | undefined {
    if (this.problem !== undefined) return undefined
    const store = (result: ValidationResult) => {
      if (result.error === undefined) this.#body = result.value
      else this.#validationError = result.error
    }
    const validation = validateBody(schema, this.#body, subject ?? `message ${this.id} on '${this.topic}'`)
    if (validation instanceof Promise) return validation.then(store)
    store(validation)
    return undefined
  }

  /** Values that JSON cannot represent are converted to their nearest JSON form. */
  toJSON(): Record<string, unknown> {
    const { body, ...fields } = this.#shown()
    return { ...fields, body: JSON.parse(JSON.stringify(body, jsonForm) ?? 'null') }
  }

  /** Makes Node's `console.log` show the decoded body and properties, which it would omit because they are getters. */
  [Symbol.for('nodejs.util.inspect.custom')](
    depth: number,
    options: object,
    inspect: (value: unknown, options: object) => string,
  ): string {
    return depth < 0 ? '[Message]' : `Message ${inspect(this.#shown(), options)}`
  }

  /** Subclasses override this to add fields to the output of `toJSON` and `console.log`. */
  protected shownFields(): object {
    return {}
  }

  #shown() {
    const { id, topic, attempt, problem } = this
    if (problem !== undefined) return { id, topic, attempt, ...this.shownFields(), body: `(${problem.message})` }
    const { headers, correlationId, replyTo, contentType, scheduledFor, body } = this
    return {
      ...{ id, topic, attempt, headers },
      ...(correlationId === undefined ? {} : { correlationId }),
      ...(replyTo === undefined ? {} : { replyTo }),
      ...(contentType === undefined ? {} : { contentType }),
      ...(scheduledFor === undefined ? {} : { scheduledFor }),
      ...this.shownFields(),
      body,
    }
  }

  #read() {
    if (this.#parts !== undefined) return this.#parts
    try {
      this.#parts = decodeMessage(this.#bytes)
    } catch (error) {
      throw undecodable(this, error)
    }
    return this.#parts
  }
}

/**
 * Validates the bodies. Invalid messages stay in the list, so that the application can inspect or reject them. Reading
 * their `body` throws the error.
 */
export function validated<M extends LazyContent>(
  messages: M[],
  schema: StandardSchema | undefined,
): M[] | Promise<M[]> {
  const checking = schema === undefined ? [] : messages.map((message) => message.validate(schema))
  return checking.some((each) => each !== undefined) ? Promise.all(checking).then(() => messages) : messages
}

function undecodable({ id, topic }: LazyContent, error: unknown): MeshError {
  return new MeshError('Protocol', `message ${id} on '${topic}' cannot be decoded: ${errorText(error)}`, {
    cause: error,
  })
}

function jsonForm(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  if (value instanceof Map || value instanceof Set) return [...value]
  if (value instanceof Error) return { ...value, name: value.name, message: value.message }
  return value
}
