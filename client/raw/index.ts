/** The SDK's interface for protocol adapters, which pass encoded messages. Adapters import no other file here. */

export { readThrown } from '../base/serialize-error.ts'
export type { ReceivedMessage } from '../consume/sqs-receives.ts'
export { ForwardedDelivery } from '../message/forwarded-delivery.ts'
export { accepted, type Settlement, truncatedError } from '../message/settlement.ts'
export type { BatchAck } from '../publish/pending-batch.ts'
export type { Packed, PositionAck } from '../publish/pending-items.ts'
export { OPEN_MAX as OPEN_REQUESTS_MAX } from '../request/incoming-requests.ts'
export { RawClient } from './raw-client.ts'
export type { RawConsumer } from './raw-consumer.ts'
export type { RawDelivery } from './raw-delivery.ts'
export type { RawHandler, RawRequest, RawResponder } from './raw-responder.ts'
