/** Attributes that promise a protection are refused unless the promise holds. */
import { SNS } from '@aws-sdk/client-sns'
import { expect, it } from 'vitest'
import type { Call } from '../../../node/adapters/sqs/operation.ts'
import { safeguardProblem } from '../../../node/adapters/sqs/queues/safeguards.ts'
import { endpointOf, errorOf, newName, newQueue, settingsFor, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const policyOf = (Statement: object) => JSON.stringify({ Version: '2012-10-17', Statement })
const denial = { Effect: 'Deny', Principal: '*', Action: 'sqs:*' }
const ofPlainHttp = { ...denial, Condition: { Bool: { 'aws:SecureTransport': 'false' } } }

it.each<Record<string, string>>([
  { Policy: policyOf([{ Effect: 'Allow' }, denial]) },
  { Policy: policyOf(denial) },
  { Policy: policyOf([ofPlainHttp]) },
  { KmsMasterKeyId: 'alias/key' },
  { SqsManagedSseEnabled: 'True' },
])('queues and topics refuse %j', async (Attributes) => {
  const [sqs, sns] = [sqsAt(endpointOf(mesh())), new SNS(settingsFor(endpointOf(mesh())))]
  const { QueueUrl } = await newQueue(sqs, { Policy: policyOf([{ Effect: 'Allow' }]), SqsManagedSseEnabled: 'false' })
  expect(await errorOf(sqs.createQueue({ QueueName: newName(), Attributes }))).toBe('InvalidAttributeValue')
  expect(await errorOf(sqs.setQueueAttributes({ QueueUrl, Attributes }))).toBe('InvalidAttributeValue')
  expect(await errorOf(sns.createTopic({ Name: newName(), Attributes }))).toMatch(/^InvalidParameter/)
  sns.destroy()
})

it('a port with TLS accepts only the denial of plain HTTP', () => {
  const call = { host: { options: {}, config: { tls: {} } } } as Call
  const ofTls = { ...denial, Condition: { Bool: { 'aws:SecureTransport': ['false', 'true'] } } }
  const problemOf = (...statements: object[]) => safeguardProblem(call, [['Policy', policyOf(statements)]])
  expect(problemOf(ofPlainHttp)).toBeUndefined()
  expect(problemOf(ofPlainHttp, denial)).toContain('does not enforce a Deny')
  expect(problemOf(ofTls)).toContain('does not enforce a Deny')
})
