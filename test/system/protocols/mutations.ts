/** The bugs that the runs with protocol adapters must detect. A worker applies them, and changes no file. */
import type { Rules } from '../../../node/machine/base/rules.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { type Mutation, mutate, type Patch } from '../../simulation/mutation.ts'
import { ignoreDeadlines } from '../purger.ts'

/** Moves a rule of machine version 6 to another version. */
function ruleFrom(version: number, rule: keyof Rules): Patch {
  return ['node/machine/base/rules.ts', `  ${rule}: 6,`, `  ${rule}: ${version},`]
}

const without = (rule: keyof Rules) => ruleFrom(Number.POSITIVE_INFINITY, rule)

export const mutations: readonly Mutation[] = [
  mutate('store a resent batch again', 'an idempotent producer may resend a batch at any node', [
    'node/machine/kafka/produce.ts',
    '  if (duplicateOrRejection !== undefined) {',
    "  if (duplicateOrRejection !== undefined && 'code' in duplicateOrRejection) {",
  ]),
  mutate('fetch the records of aborted transactions', 'read_committed shows only committed records', [
    'node/adapters/kafka/partitions/partition-fetch.ts',
    'withAborted: !this.#isCommitted',
    'withAborted: true',
  ]),
  mutate('confirm a commit and abort the transaction', 'a confirmed message stays readable', [
    'node/machine/kafka/commands/producers.ts',
    'const isCommitted = commit === true',
    'const isCommitted = false',
  ]),
  mutate('restore no committed offset from a checkpoint', 'a group keeps its committed offset', [
    'node/machine/kafka/checkpoint/groups.ts',
    '{ stream: stream.name, partition, offset, metadata }',
    '{ stream: stream.name, partition, offset: 0, metadata }',
  ]),
  mutate('claim no pending entry', "an entry of Redis's group can be claimed until it is acknowledged", [
    'node/machine/redis/commands/groups.ts',
    'LOOKS_PER_CLAIM * max + 1',
    '0',
  ]),
  mutate('delete a message whose visibility timeout is set to 0', 'only a delete removes a message of SQS', [
    'node/adapters/sqs/messages/settle.ts',
    "action: 'release'",
    "action: 'ack'",
  ]),
  mutate('release a parent after its first child', 'a parent runs after all its children', [
    'node/machine/flows/tracking.ts',
    'job.parent.unfinished--',
    'job.parent.unfinished = 0',
  ]),
  mutate('ignore a late delete', 'any receipt handle deletes its message', without('settlesLate')),
  mutate('hide a value behind a queue of its name', 'a value stays readable', without('sharesKeyNames')),
  mutate('refuse a push to the front', 'a worker can give a job back', without('usesBothListEnds')),
  mutate('let no list expire', 'lists and streams may have a TTL', without('expiresAllKeys')),
  mutate("keep the first creator's defaults", 'the order of starts does not matter', without('mergesDefaults')),
  mutate('give a stream no dead letters', 'dead letters reach streams', without('deadLettersReachStreams')),
  mutate(
    'record the markers of transactions only after the raise',
    'until the raise, the state is that of the previous release',
    ruleFrom(MACHINE_VERSION, 'countsConfirmedMessages'),
  ),
  mutate('claim no folder', 'a cluster claims its folder', [
    'node/machine/base/rules.ts',
    '  hasClaims: 7,',
    '  hasClaims: Infinity,',
  ]),
  mutate('apply no frame with an extended header', 'batches and pipelines have their own kinds', [
    'node/machine/apply/frame.ts',
    'context.state.rules.hasExtendedFrames && publishHeader.isExtended(view, at)',
    'false',
  ]),
  mutate("let machine time run during a follower's stall", 'locks and leases outlast the slowest stall (ADR 67)', [
    'node/replica/replica.ts',
    'this.proposer.holdTime(isStalled)',
    '',
  ]),
  ignoreDeadlines,
]
