/** Kafka's error codes, and the translation of the cluster's errors into them. */
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'

export const Code = {
  none: 0,
  offsetOutOfRange: 1,
  corruptMessage: 2,
  unknownTopicOrPartition: 3,
  leaderNotAvailable: 5,
  notLeaderOrFollower: 6,
  requestTimedOut: 7,
  messageTooLarge: 10,
  offsetMetadataTooLarge: 12,
  coordinatorLoadInProgress: 14,
  coordinatorNotAvailable: 15,
  notCoordinator: 16,
  invalidTopic: 17,
  notEnoughReplicas: 19,
  invalidRequiredAcks: 21,
  illegalGeneration: 22,
  inconsistentGroupProtocol: 23,
  invalidGroupId: 24,
  unknownMemberId: 25,
  invalidSessionTimeout: 26,
  rebalanceInProgress: 27,
  invalidCommitOffsetSize: 28,
  topicAuthorizationFailed: 29,
  groupAuthorizationFailed: 30,
  clusterAuthorizationFailed: 31,
  invalidTimestamp: 32,
  unsupportedSaslMechanism: 33,
  illegalSaslState: 34,
  unsupportedVersion: 35,
  topicAlreadyExists: 36,
  invalidPartitions: 37,
  invalidReplicationFactor: 38,
  invalidReplicaAssignment: 39,
  invalidConfig: 40,
  invalidRequest: 42,
  policyViolation: 44,
  outOfOrderSequenceNumber: 45,
  invalidProducerEpoch: 47,
  invalidTxnState: 48,
  invalidProducerIdMapping: 49,
  invalidTransactionTimeout: 50,
  transactionalIdAuthorizationFailed: 53,
  securityDisabled: 54,
  operationNotAttempted: 55,
  kafkaStorageError: 56,
  saslAuthenticationFailed: 58,
  nonEmptyGroup: 68,
  groupIdNotFound: 69,
  fetchSessionIdNotFound: 70,
  invalidFetchSessionEpoch: 71,
  unsupportedCompressionType: 76,
  memberIdRequired: 79,
  groupMaxSizeReached: 81,
  fencedInstanceId: 82,
  electionNotNeeded: 84,
  groupSubscribedToTopic: 86,
  invalidRecord: 87,
  unstableOffsetCommit: 88,
  producerFenced: 90,
  invalidUpdateVersion: 95,
  unknownTopicId: 100,
  transactionalIdNotFound: 105,
  fencedMemberEpoch: 110,
  unreleasedInstanceId: 111,
  unsupportedAssignor: 112,
  staleMemberEpoch: 113,
  mismatchedEndpointType: 114,
  transactionAbortable: 120,
  invalidRegularExpression: 128,
} as const
export type Code = (typeof Code)[keyof typeof Code]

export class KafkaError extends Error {
  override readonly name = 'KafkaError'
  readonly code: Code

  constructor(code: Code, message: string) {
    super(message)
    this.code = code
  }
}

export interface Failure {
  readonly errorCode: Code
  readonly errorMessage: string
}

/**
 * Maps the cluster's error codes to Kafka's, for one kind of request. `otherwise` applies to unlisted errors and to
 * unknown outcomes, and must be a code that clients retry.
 */
export type Translation = { readonly [Error in ErrorCode | 'otherwise']?: Code }

export function failureOf(error: unknown, translation: Translation = {}): Failure {
  if (error instanceof KafkaError) return { errorCode: error.code, errorMessage: error.message }
  if (!(error instanceof MeshError)) throw error
  // If the outcome is unknown, use the fallback code. Any other code could tell the client that nothing was written.
  const known = error.outcome === 'unknown' ? undefined : translation[error.code]
  return { errorCode: known ?? translation.otherwise ?? Code.requestTimedOut, errorMessage: error.message }
}

export async function attempt<T>(work: () => T | Promise<T>, translation?: Translation): Promise<T | Failure> {
  try {
    return await work()
  } catch (error) {
    return failureOf(error, translation)
  }
}

/** The client has violated the protocol. Its connection is closed without a response. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError'
}
