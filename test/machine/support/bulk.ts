/** Publishes many messages on the topic `a`. */
import { limits } from '../../../wire/limits.ts'
import type { Client } from './world.ts'

export const NEVER_MS = limits.delayMsMax
export const topics = (count: number) => new Array<string>(count).fill('a')

export function publish(client: Client, count: number): void {
  for (let left = count; left > 0; left -= 8000) client.publish(...topics(Math.min(left, 8000)))
}
