/** The queries that members send each other: those about connections and resources, readers, requests and operations. */
import type { ErrorCode, Outcome } from '../../wire/errors.ts'
import type * as management from '../../wire/model/management/member.ts'
import type { MemberRequests } from '../../wire/model/management/services.ts'

export type MemberQuery =
  | management.MemberQuery
  /** Asks which of these streams the member's clients follow without a group. */
  | { readonly kind: 'followed'; readonly streams: readonly number[] }
  /** Asks for the recent requests to the patterns and topics that contain the text. */
  | { readonly kind: 'requests'; readonly text: string; readonly withoutListeners?: boolean }
  /** Asks for the member's status. */
  | { readonly kind: 'status' }
  /**
   * Asks the leader for a ticket for this cluster operation, which is JSON (core/forwarded-operations.ts). `hasLogin` is
   * false if the caller needed none at the asking member.
   */
  | { readonly kind: 'prepare'; readonly operation: string; readonly hasLogin: boolean }
  /** Starts the ticket's operation unless it has begun, and asks for its state. */
  | { readonly kind: 'poll'; readonly ticket: number }

/**
 * The machine version that a member's release must know for these queries. A member that gets a query that it does not
 * know closes the connection.
 */
export const queryVersions: Readonly<Partial<Record<MemberQuery['kind'], number>>> = {
  status: 11,
  prepare: 11,
  poll: 11,
}

export type OperationState =
  | { readonly is: 'running' | 'unknown' }
  /** `answer` is JSON. */
  | { readonly is: 'answered'; readonly answer: string }
  | { readonly is: 'failed'; readonly code: ErrorCode; readonly message: string; readonly outcome: Outcome }

export interface MemberAnswers extends management.MemberAnswers {
  readonly followed: readonly number[]
  readonly requests: MemberRequests
  /** The JSON of `/status`. */
  readonly status: string
  /** The ticket, or null if the leader requires a login that the caller lacks. */
  readonly prepare: number | null
  readonly poll: OperationState
}
