/** What workers have written beyond limits, or may still write. */
import { real, text } from '../../checkpoint/columns.ts'
import { addNew } from '../../checkpoint/format/errors.ts'
import { map } from '../../checkpoint/snapshot-steps.ts'
import { type Sections, table } from '../../checkpoint/table.ts'
import type { State } from '../../state/state.ts'

/** The number and the size of the due jobs that may still be pushed beyond a limit, until a machine time. */
export interface PushCredit {
  readonly jobs: number
  readonly bytes: number
  /** By how much the pushes may exceed `bytes`. */
  readonly margin: number
  readonly untilMs: number
}

export class FrameworkState {
  /** The bytes that each user was allowed to write beyond a limit, so that workers lose no task (overruns.ts). */
  readonly overruns = new Map<string, number>()
  /** The credits by user and job or queue, in the order in which they expire (push-credits.ts). */
  readonly pushCredits = new Map<string, PushCredit>()
  /** The bytes of unfinished jobs that each user has pushed back beyond a limit (requeues.ts). */
  readonly requeuedBytes = new Map<string, number>()
}

export function frameworksOf(state: State): FrameworkState {
  return state.protocols.frameworks as FrameworkState
}

const bytesByUser = (field: 'overruns' | 'requeuedBytes') =>
  table({
    columns: { user: text, bytes: real },
    rows: ({ state }) => map(frameworksOf(state)[field], ([user, bytes]) => ({ user, bytes })),
    restore: ({ user, bytes }, { state }) => addNew(frameworksOf(state)[field], user, bytes),
  })

export const frameworkSections = {
  overruns: bytesByUser('overruns'),
  pushCredits: table({
    columns: { key: text, jobs: real, bytes: real, margin: real, untilMs: real },
    rows: ({ state }) => map(frameworksOf(state).pushCredits, ([key, credit]) => ({ ...credit, key })),
    restore: ({ key, ...credit }, { state }) => addNew(frameworksOf(state).pushCredits, key, credit),
  }),
  requeuedBytes: bytesByUser('requeuedBytes'),
} satisfies Sections
