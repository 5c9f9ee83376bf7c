/** The interface of a query handler (`QueryRow`), which parses, authorizes, audits and answers one kind of query. */

import type { ByteParts } from '../../../../wire/collections/byte-parts.ts'
import type {
  BackupCursor,
  BackupPart,
  Definitions,
  QueryAnswer,
  QueryKind,
  QueryRequest,
  QueryTypes,
} from '../../../../wire/frames/queries.ts'
import type { BucketStatus, BucketTask, TaskProgress } from '../../../../wire/model/management/bucket.ts'
import type { Access, User } from '../../../auth/access.ts'
import type { Journal } from '../../../journal/journal.ts'
import type { SegmentReader } from '../../../streams/segment-reader.ts'
import type { ClientSession } from '../../client-session.ts'
import type { FieldReader } from '../../query-fields.ts'
import type { PartitionReader } from '../../reads/partition-reader.ts'
import type { SharedPolls } from '../../reads/shared-polls.ts'
import type { StreamReads } from '../../reads/stream-reads.ts'
import type { AuditRule } from '../audit.ts'
import type { DryRuns } from '../dry-runs.ts'
import type { GroupQueries } from '../health/groups.ts'
import type { JobReads } from '../jobs/reads.ts'
import type { JobOutcome, JobWaits } from '../jobs/waits.ts'
import type { Listings, Members } from '../listings.ts'
import type { MessageSource } from '../message-source.ts'
import type { Permission, QueryPermissions } from '../permissions.ts'

export type QueryTable = {
  readonly [Kind in QueryKind]: QueryRow<QueryTypes[Kind][0], QueryAnswer<Kind>> &
    (keyof QueryTypes[Kind][0] extends never ? unknown : { readonly parse: object })
}

/** A parsed query, as its handler receives it. `name` is empty if the client sent none. */
export type Parsed<Fields = unknown> = Fields & {
  readonly id: number
  readonly name: string
  readonly consistent: boolean
}

export interface QueryRow<Fields, Value> {
  /** A reader for each field of the request (node/gateway/query-fields.ts). Required if the request has fields. */
  readonly parse?: { readonly [Field in keyof Required<Fields>]: FieldReader<Fields[Field]> }
  /** Checked when the query arrives, and again when it runs, since queues and permissions may change meanwhile. */
  readonly permission: Permission<Parsed<Fields>>
  /** Checks `permission` only when the query arrives, and not again when it runs. */
  readonly isCheckedOnce?: true
  readonly audit: AuditRule<Parsed<Fields>> | 'none'
  /** Whether the answer may be as large as a frame, since it has messages or is a page. Otherwise its limit is 3 MiB. */
  readonly isLarge?: true | ((query: Parsed<Fields>) => boolean)
  /**
   * Whether the answer waits for the session's earlier serial queries. Set it if the answer reads messages, each of
   * which may be of maximum size, or takes many event-loop turns.
   */
  readonly isSerial?: true | ((query: Parsed<Fields>) => boolean)
  /** For a serial query: whether its answer is so small that it may be read together with other small ones. */
  readonly isSmall?: (query: Parsed<Fields>, context: QueryContext) => boolean
  /** Called before a consistent query waits for the replica to catch up. */
  readonly beforeBarrier?: (query: Parsed<Fields>, context: QueryContext) => void
  /**
   * For a long poll: waits until the query can be answered, and then calls `done` with the updated query. If it sends
   * the answer itself instead, it must call `release` of the session's scheduler.
   */
  readonly wait?: (
    query: Parsed<Fields>,
    context: QueryContext,
    done: (due: Parsed<Fields>, outcome?: JobOutcome) => void,
  ) => void
  /** If this throws a MeshError, that error is sent as the answer. */
  readonly answer: (
    query: Parsed<Fields>,
    context: QueryContext,
    call: QueryCall,
  ) => Value | Promise<Value | EncodedAnswer>
}

/** An answer that encodes its own frame, to avoid a copy of its messages. */
export class EncodedAnswer {
  readonly encode: (id: number) => ByteParts
  readonly onSent: () => void

  constructor(encode: (id: number) => ByteParts, onSent: () => void) {
    this.encode = encode
    this.onSent = onSent
  }
}

export interface QueryServices extends MessageSource {
  readonly node: QueriesNode
  readonly access: Access
  readonly partitions: PartitionReader
  readonly listings: Listings
  readonly streams: StreamReads
  readonly polls: SharedPolls
  readonly groups: GroupQueries
  readonly jobReads: JobReads
  readonly jobWaits: JobWaits
  readonly dryRuns: DryRuns
  readonly wallNow: () => number
}

export interface QueryContext extends QueryServices {
  readonly session: ClientSession
  readonly permissions: QueryPermissions
}

export interface QueryCall {
  /** Records the query and this result in the audit log, according to the handler's `audit` rule. */
  readonly audit: (result: string) => void
  /** How the job has ended, if the query has waited for one. */
  readonly outcome: JobOutcome | undefined
}

export interface StatusReport {
  status(): unknown
}

/** Serves backups and exports of definitions. The class `BackupSource` implements it. */
export interface BackupProvider {
  /** Returns the first part if there is no cursor. Rejects with Forbidden if the user may not take a backup. */
  part(user: User, cursor: BackupCursor | undefined, options: QueryRequest<'backup'>): Promise<BackupPart>
  /** `after` is the last queue of the previous page. Throws Forbidden if the user may not export definitions. */
  definitions(user: User, after: string): Definitions
}

export interface QueriesNode {
  readonly report: StatusReport
  readonly journal: Pick<Journal, 'isEnabled' | 'lookUp'>
  readonly heap?: ConstructorParameters<typeof DryRuns>[1]
  readonly backups: BackupProvider
  readonly members: Members
  readonly services: {
    responders(pattern: string): Promise<QueryAnswer<'responders'>>
    page(query: QueryRequest<'services'>): Promise<QueryAnswer<'services'>>
  }
  readonly segments: { readonly reader: SegmentReader }
  readonly bucket: {
    status(): Promise<BucketStatus | null>
    runTask(id: string, task: BucketTask): Promise<TaskProgress>
  }
}
