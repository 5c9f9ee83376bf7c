/** The exports of this folder. Other folders import only this file. */

export type { AdapterStatus, MemberProgress, MemberStatus, NodeStatus } from '../base/node-status.ts'
export { commonHeaders, JSON_TYPE, statusOf } from './answers.ts'
export { credentialsOf, setChallenge } from './caller.ts'
export { type ClusterControl, parseOperation } from './cluster.ts'
export { Dashboard } from './dashboard.ts'
export { type AdminOptions, type CallRoutes, createAdminHandler, type Exchange } from './http.ts'
export type { ManagementSource } from './management/source.ts'
export { isJsonType, messageTypeOf, otherCharsetOf, readContent, readHeaders, readName } from './message.ts'
export { NodeMetrics } from './metrics/metrics.ts'
export { processDescriber } from './process-facts.ts'
export type { MessagePublisher } from './publish.ts'
export type {
  AdminSource,
  ConsumerGroupMetrics,
  GroupMetrics,
  MetricsSnapshot,
  ProbeResult,
  StateMetrics,
  StreamMetrics,
  StreamsMetrics,
  TrafficMetrics,
} from './source.ts'
export { parseTarget } from './target.ts'
