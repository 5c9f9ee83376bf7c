/** One of the two servers. Its answers are normalized, and calls name receipt handles in the normalized form. */
import type { Message, SQS } from '@aws-sdk/client-sqs'

/** The name of a method of the SDK's client. */
export type Operation = keyof SQS

export interface Answer {
  readonly error?: string
  readonly Messages?: readonly Message[]
  readonly Failed?: readonly { readonly Code: string }[]
}

/** Only the presence of these is compared. `Message` is the text of an error. */
const OPAQUE = /Timestamp$|^(SenderId|Message)$/
/** moto lacks these, or has them only at times. README.md says why we differ. */
const IGNORED =
  /^(\$metadata|SequenceNumber|MD5OfMessageSystemAttributes|DeadLetterQueueSourceArn|SqsManagedSseEnabled)$/

/** Bodies begin with a word that is unique in the seed. */
export function labelOf(body: string | undefined): string {
  return body!.split(' ')[0]!
}

export class Side {
  readonly #sqs: SQS
  /** `m3#2` is the handle of the second receive of the message `m3`. */
  readonly #handles = new Map<string, string>()
  /** The `MD5OfMessageBody` that came with each `MessageId` first. */
  readonly #digests = new Map<string, string>()

  constructor(sqs: SQS) {
    this.#sqs = sqs
  }

  async call(operation: Operation, input: object): Promise<Answer> {
    const resolved = mapValues(input, (key, value) => (key === 'ReceiptHandle' && this.#handles.get(value)) || value)
    const method = this.#sqs[operation] as (input: unknown) => Promise<Answer>
    let answer: Answer
    try {
      answer = await method.call(this.#sqs, resolved)
    } catch (error) {
      const { name, $fault } = error as Error & { $fault?: string }
      if ($fault === undefined) throw error
      return { error: name }
    }
    const Messages = answer.Messages?.toSorted((a, b) => placeOf(a).localeCompare(placeOf(b)))
    const areDeadLetters = (input as { QueueUrl?: string }).QueueUrl?.includes('dead')
    return mapValues({ ...answer, Messages }, (key, value, parent) =>
      areDeadLetters && key === 'MessageDeduplicationId' ? 'present' : this.#normalize(key, value, parent),
    ) as Answer
  }

  #normalize(key: string, value: string, parent: Message & { MD5OfMessageBody?: string }): unknown {
    // moto sends empty lists and maps where meshmq sends none, and the other way round.
    if (IGNORED.test(key) || (typeof value === 'object' && Object.keys(value).length === 0)) return undefined
    if (OPAQUE.test(key)) return value && 'present'
    if (key === 'RedrivePolicy') return JSON.parse(value)
    if (/^(QueueUrls?|queueUrls)$/.test(key)) return value && [value].flat().map(pathOf).sort()
    if (key === 'MessageId' && parent.MD5OfMessageBody === undefined) return this.#digests.get(value)
    if (key === 'MessageId') {
      if (!this.#digests.has(value)) this.#digests.set(value, parent.MD5OfMessageBody!)
      return 'present'
    }
    if (key !== 'ReceiptHandle') return value
    const name = `${labelOf(parent.Body)}#${parent.Attributes!.ApproximateReceiveCount}`
    this.#handles.set(name, value)
    return name
  }
}

/** SQS promises an order only within a group of a FIFO queue. The sort is stable. */
function placeOf({ Attributes, Body }: Message): string {
  return Attributes!.MessageDeduplicationId === undefined ? Body! : Attributes!.MessageGroupId!
}

function pathOf(url: string): string {
  return new URL(url).pathname
}

/** Copies a tree, with each field replaced, from the root down. Undefined removes the field. */
function mapValues(tree: unknown, replace: (key: string, value: string, parent: object) => unknown): unknown {
  if (typeof tree !== 'object' || tree === null || tree instanceof Uint8Array) return tree
  if (Array.isArray(tree)) return tree.map((item) => mapValues(item, replace))
  const entries = Object.entries(tree).map(([key, value]) => [key, mapValues(replace(key, value, tree), replace)])
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}
