/**
 * Derives the id of a subscription and the key of its binding from the names of the topic and the queue. So concurrent
 * Subscribe calls for the same pair compute the same values.
 */
import { hash } from 'node:crypto'
import { limits } from '../../../wire/limits.ts'
import { SUBSCRIPTION_KEY_CHARS } from '../../../wire/model/exchange.ts'

/**
 * Returns the name of the exchange that implements a topic. SNS allows names that are one character longer than an
 * exchange's name may be. Such a name is shortened with a hash, and keeps its suffix `.fifo`.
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

export function redriveKeyOf(topic: string, queue: string, deadLetterQueue: string): string {
  return identityOf(topic, `${queue}\0${deadLetterQueue}`).key
}
