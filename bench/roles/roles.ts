/** The roles by name, with their parameters and results. */

import type { ListenersParams } from '../listeners/role.ts'
import type { CallerParams, InstanceParams } from '../services/roles.ts'
import type { BacklogReaderParams, BacklogReaderResult } from './backlog-reader.ts'
import type { ClosedLoopParams, ClosedLoopResult } from './closed-loop.ts'
import type { ConsumerParams, ConsumerResult } from './consumer.ts'
import type { FailingConsumerParams, FailingConsumerResult } from './failing-consumer.ts'
import type { FailoverParams, FailoverResult } from './failover-publisher.ts'
import type { PacedConsumerParams, PacedConsumerResult } from './paced-consumer.ts'
import type { PacedPublisherParams, PacedPublisherResult } from './paced-publisher.ts'
import type { PublisherParams, PublisherResult } from './publisher.ts'
import type { ReplayerParams, ReplayerResult } from './replayer.ts'
import type { RequesterParams } from './requester.ts'
import type { ResponderParams, ResponderResult } from './responder.ts'
import type { RoleControl } from './role.ts'
import type { SliceRunnerParams } from './slice-runner.ts'

/** The parameters and the result of each role. Both are sent as JSON. */
export interface Roles {
  readonly publisher: { params: PublisherParams; result: PublisherResult }
  readonly consumer: { params: ConsumerParams; result: ConsumerResult }
  readonly failingConsumer: { params: FailingConsumerParams; result: FailingConsumerResult }
  readonly closedLoop: { params: ClosedLoopParams; result: ClosedLoopResult }
  readonly requester: { params: RequesterParams; result: PublisherResult }
  readonly responder: { params: ResponderParams; result: ResponderResult }
  readonly serviceCaller: { params: CallerParams; result: null }
  readonly serviceInstance: { params: InstanceParams; result: null }
  readonly listeners: { params: ListenersParams; result: null }
  readonly sliceRunner: { params: SliceRunnerParams; result: null }
  readonly failoverPublisher: { params: FailoverParams; result: FailoverResult }
  readonly pacedPublisher: { params: PacedPublisherParams; result: PacedPublisherResult }
  readonly pacedConsumer: { params: PacedConsumerParams; result: PacedConsumerResult }
  readonly replayer: { params: ReplayerParams; result: ReplayerResult }
  readonly backlogReader: { params: BacklogReaderParams; result: BacklogReaderResult }
}
export type RoleName = keyof Roles

export type Role<K extends RoleName> = (params: Roles[K]['params'], control: RoleControl) => Promise<Roles[K]['result']>
