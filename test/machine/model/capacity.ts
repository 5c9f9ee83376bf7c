/** Length limits in the reference model: when a queue is full. Only ready messages count. */
import type { Overflow } from '../../../wire/model/queue-settings.ts'
import { isSuspect } from './round-robin.ts'
import { type ModelMessage, type ModelQueue, type ModelState, matches } from './state.ts'

/** The size as the machine keeps it, rounded up to 7 significant bits. */
export function roundedBytes(bytes: number): number {
  const unit = 2 ** Math.max(0, Math.ceil(Math.log2(bytes / 128)))
  return Math.ceil(bytes / unit) * unit
}

/** The size with which a message comes to another queue: its own, or else the average of its queue. */
export function sizeOnLeaving({ bytes, queue: { unsized = [] } }: Pick<ModelMessage, 'bytes' | 'queue'>): number {
  return bytes > 0 || unsized.length === 0 ? bytes : roundedBytes(sumOf(unsized) / unsized.length)
}

/** What happens when the queue is full. */
export function overflowOf(model: ModelState, queue: ModelQueue): Overflow | undefined {
  if (queue.group !== undefined) return undefined
  const overflow = model.settingOf(queue, 'overflow')
  if (overflow !== undefined) return overflow
  // An operator's limit relied on the application's `overflow`, which has been unset since.
  const isLimited = model.overrides.some(({ pattern, settings: { maxLength, maxBytes } }) => {
    return (maxLength ?? maxBytes) !== undefined && matches(pattern.split('.'), queue.name.split('.'))
  })
  return isLimited ? 'reject' : undefined
}

export function rejects(overflow: Overflow | undefined): boolean {
  return overflow === 'reject' || overflow === 'reject-dead-letter'
}

/**
 * Whether the queue rejects another message of this size. `ahead`: the sizes of messages that are enqueued before it.
 */
export function isFull(model: ModelState, queue: ModelQueue, bytes: number, ahead: readonly number[] = []): boolean {
  if (!rejects(overflowOf(model, queue))) return false
  const sizes = [...countedIn(model, queue).map((each) => each.bytes), ...ahead.map(roundedBytes)]
  const { maxLength, maxBytes } = limitsOf(model, queue)
  return sizes.length >= maxLength || sumOf(sizes) + roundedBytes(bytes) > maxBytes
}

export function countedIn(model: ModelState, queue: ModelQueue): ModelMessage[] {
  return model.waitingIn(queue, 'ready').filter((each) => !isSuspect(each))
}

export function limitsOf(
  model: ModelState,
  queue: ModelQueue,
): { readonly maxLength: number; readonly maxBytes: number } {
  const maxBytes = model.settingOf(queue, 'maxBytes')
  return {
    maxLength: model.settingOf(queue, 'maxLength') ?? Number.POSITIVE_INFINITY,
    maxBytes: maxBytes === undefined ? Number.POSITIVE_INFINITY : roundedBytes(maxBytes),
  }
}

export function sumOf(sizes: readonly number[]): number {
  return sizes.reduce((sum, bytes) => sum + bytes, 0)
}
