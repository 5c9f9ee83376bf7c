/** The queries that members send each other: those about connections and resources, readers and requests. */
import type * as management from '../../wire/model/management/member.ts'
import type { MemberRequests } from '../../wire/model/management/services.ts'

export type MemberQuery =
  | management.MemberQuery
  /** Asks which of these streams the member's clients follow without a group. */
  | { readonly kind: 'followed'; readonly streams: readonly number[] }
  /** Asks for the recent requests to the patterns that contain the text. */
  | { readonly kind: 'requests'; readonly text: string }

export interface MemberAnswers extends management.MemberAnswers {
  readonly followed: readonly number[]
  readonly requests: MemberRequests
}
