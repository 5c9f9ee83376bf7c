/** What a row of the workload `features` consists of, and the helpers that rows are written with. */
import { randomBytes } from 'node:crypto'
import { inGroups } from '../in-groups.ts'
import type { ContenderName } from '../options.ts'
import type { ServerKind, StartPeer } from '../protocols/servers.ts'
import type { Scope, Step } from './scope.ts'

/** Sets a feature up, which is not measured. */
export type Prepare = (scope: Scope) => Promise<Step>

export interface Input {
  readonly text: (sizes: string) => string
  readonly sizes: readonly [small: number, large: number]
  /** True if the input is the work itself, so that a call counts once for each unit of it. */
  readonly isWork: boolean
}

export type Feature = readonly [name: string, input: Input, prepare: Prepare]

export interface Interface {
  readonly name: string
  readonly kind: ServerKind
  readonly features: readonly Feature[]
  readonly peer?: {
    readonly name: ContenderName
    readonly start: StartPeer
    /** Undefined if the peer lacks the feature. */
    prepareOf(feature: Feature): Prepare | undefined
  }
}

/** Data that is there, and that the operation does not need. */
export function beside(small: number, large: number, what: string): Input {
  return { text: (sizes) => `beside ${sizes} ${what}`, sizes: [small, large], isWork: false }
}

/** Data that one call handles. */
export function forEach(small: number, large: number, what: string): Input {
  return { text: (sizes) => `for each of ${sizes} ${what}`, sizes: [small, large], isWork: true }
}

export const BODY = forEach(1, 64, 'KiB')
export const HOUR_MS = 3_600_000

/** Random, so that no server gains by compressing it. */
export function textOf(kib: number): string {
  return randomBytes(768 * kib).toString('base64')
}

/** The body in the rows that have another input. */
export const TEXT = textOf(1 / 8)

/** Returns a function that makes rows, each of which gets what `open` returns. */
export function rowsWith<T>(open: (scope: Scope) => Promise<T>) {
  return (prepare: (context: T & Scope) => Step | Promise<Step>): Prepare =>
    async (scope) =>
      prepare({ ...scope, ...(await open(scope)) })
}

export function listOf<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i))
}

/** Makes the input of a row, with many calls in flight. */
export function fill<T>(count: number, make: (i: number) => Promise<T>): Promise<T[]> {
  return inGroups(count, make, 1_000)
}

/** Visits all numbers below `size` in an order that is far from that of their writes. */
export function scattered(i: number, size: number): number {
  return (i * 7_919) % size
}
