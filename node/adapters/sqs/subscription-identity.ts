/** The id of a subscription and the key of its binding derive from names, so concurrent calls of Subscribe agree on both. */
import { hash } from 'node:crypto'
import { limits } from '../../../wire/limits.ts'
import { SUBSCRIPTION_KEY_CHARS } from '../../../wire/model/exchange.ts'

/**
 * Returns the name of a topic's exchange. The name of a topic may be one character longer than that of an exchange.
 * Such a name is shortened, and keeps `.fifo`.
 */
export function exchangeNameOf(topic: string): string {
  if (topic.length <= limits.nameBytesMax) return topic
  return `${topic.slice(0, 200)}~${hash('sha256', topic).slice(0, 32)}${topic.endsWith('.fifo') ? '.fifo' : ''}`
}

/**
 * Returns the id of a subscription, in the form of a UUID, and the key of its binding. `topic` is the name of the
 * topic's exchange. The key is short, since each published message carries it.
 */
export function identityOf(topic: string, queue: string): { readonly id: string; readonly key: string } {
  const digest = hash('sha256', `${topic}\0${queue}`)
  const id = digest.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-4$3-8$4-$5')
  return { id, key: digest.slice(0, SUBSCRIPTION_KEY_CHARS) }
}

/** The key of the binding that leads to the dead-letter queue of this queue's subscription. */
export function redriveKeyOf(topic: string, queue: string, deadLetterQueue: string): string {
  return identityOf(topic, `${queue}\0${deadLetterQueue}`).key
}
