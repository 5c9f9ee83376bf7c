/** Numbers of messages that are also limited in bytes, so that large messages fit into memory and onto the disk. */
import type { BenchOptions } from '../options.ts'

export const MIB = 1024 * 1024
const BACKLOG_MESSAGES = 1_000_000

/** At most `messages`, and at most `bytes` of bodies, but at least one message. */
export function limited(messages: number, bytes: number, size: number): number {
  return Math.max(1, Math.min(messages, Math.floor(bytes / size)))
}

/** The publishes in flight. */
export function windowFor({ window, windowBytes }: BenchOptions, size: number): number {
  return limited(window, windowBytes, size)
}

/** A consumer may hold twice the bytes that a publisher has in flight. */
export function prefetchFor({ prefetch, windowBytes }: BenchOptions, size: number): number {
  return limited(prefetch, 2 * windowBytes, size)
}

/** The most messages of one run. */
export function messagesMaxFor({ runBytes }: BenchOptions, size: number): number {
  return limited(Number.POSITIVE_INFINITY, runBytes, size)
}

/** The messages of a backlog. */
export function backlogFor({ backlog, runBytes }: BenchOptions, size: number): number {
  return backlog ?? limited(BACKLOG_MESSAGES, runBytes, size)
}
