/** The SDK's interface for protocol adapters, which pass encoded messages. Adapters import no other file here. */

export type { ReceivedMessage } from '../consume/sqs-receives.ts'
export type { ForwardedDelivery } from '../message/forwarded-delivery.ts'
export { accepted, type Settlement } from '../message/settlement.ts'
export type { BatchAck } from '../publish/pending-batch.ts'
export type { Packed, PositionAck } from '../publish/pending-items.ts'
export { RawClient } from './raw-client.ts'
export type { RawConsumer } from './raw-consumer.ts'
export type { RawDelivery } from './raw-delivery.ts'
