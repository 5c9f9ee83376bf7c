/** What a batch reports when the cluster refuses entries. */
import { expect, it } from 'vitest'
import { runBatch } from '../../../node/adapters/sqs/batch.ts'
import { awsErrorOf } from '../../../node/adapters/sqs/errors.ts'
import { snsErrorOf } from '../../../node/adapters/sqs/topics/errors.ts'
import { MeshError } from '../../../wire/errors.ts'

const full = new MeshError('QueueFull', 'full')

function batchOf(errors: readonly (MeshError | undefined)[], translate?: Parameters<typeof runBatch>[2]) {
  const entries = errors.map((error, i) => ({ Id: `e${i}`, error }))
  return runBatch(entries, ({ error }) => (error ? Promise.reject(error) : Promise.resolve({})), translate)
}

it('A batch of which one entry may have been stored does not fail as refused', async () => {
  const unknown = new MeshError('Overloaded', 'the connection has ended', { outcome: 'unknown' })
  const error = await batchOf([full, unknown, full]).catch(awsErrorOf)
  expect(error).toMatchObject({ type: 'ServiceUnavailable', status: 503 })
})

it("A throttled entry is not the sender's fault, so that clients send it again", async () => {
  const errors = [undefined, full, new MeshError('Validation', 'invalid')]
  const inSns = (thrown: unknown) => ({ error: snsErrorOf(thrown)!, code: '' })
  for (const { Failed } of [await batchOf(errors), await batchOf(errors, inSns)]) {
    expect(Failed.map(({ SenderFault }) => SenderFault)).toEqual([false, true])
  }
})
