/** Runs each row of docs/reference/permissions-by-call.md on Ann's names, as Bob and then as Ann. Both are one user. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { isPatternPermission, patternPermissions } from '../../../../wire/model/permissions/types.ts'
import { IdentityProvider } from '../../../support/identity-provider.ts'
import { type Clients, clientsOf, type Names, namesOf, startScene, stateOf, WITHOUT_TEXT } from './scene.ts'
import { protocols, rows } from './table.ts'

const REFUSAL = new RegExp(`lacks the (right|permission)|must be a name for which|${WITHOUT_TEXT}`)
const rightsFor = (pattern: string) => ({
  ...Object.fromEntries(Object.keys(patternPermissions).map((permission) => [permission, [pattern]])),
  admin: false,
})

/** SQS and SNS can use a name with dots, but cannot create it. */
const createdForAws: Record<string, (root: Clients, names: Names, call: string) => Promise<unknown>> = {
  SQS: async ({ sdk, sqs }, { object, source }, call) => {
    await sdk.queue(object).declare()
    await sdk.queue(source).declare()
    if (call === 'DeleteQueue') return
    const deadLetterTargetArn = `arn:aws:sqs:eu-west-1:000000000000:${object}`
    const Attributes = { RedrivePolicy: JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 1 }) }
    await sqs.setQueueAttributes({ QueueUrl: `http://127.0.0.1/1/${source}`, Attributes })
  },
  SNS: ({ raw }, { object }) =>
    raw.command({ type: 'declareExchange', exchange: object, kind: 'direct', protocol: { name: 'sns', values: {} } }),
}

let provider: IdentityProvider
let scene: Awaited<ReturnType<typeof startScene>>
let ann: Clients
let bob: Clients
let runs = 0

beforeAll(async () => {
  provider = await IdentityProvider.listen()
  scene = await startScene({ issuers: provider.issuers })
  const { admin } = scene.root.sdk
  await admin.setUser('customer', { rights: rightsFor('shop.{{sub}}.#'), trust: { 'corp:aud=meshmq': true } })
  const customer = async (sub: string) => {
    const clients = await clientsOf(scene.mesh, sub, provider.token({ sub }))
    await admin.setUser(sub, { rights: rightsFor('shop.{{user}}.#') })
    return clients
  }
  // One subject begins with the other.
  ann = await customer('anna')
  bob = await customer('an')
})
afterAll(async () => {
  await Promise.all([ann.close(), bob.close()])
  await Promise.all([scene.close(), provider.close()])
})

it.each(rows)('$protocol: $call', async ({ protocol, call, requirements }) => {
  const [setups, run] = protocols[protocol]![call]!
  const { root } = scene
  const names = namesOf(`shop.anna.n${++runs}x`)
  if (setups.length > 0) await createdForAws[protocol]?.(root, names, call)
  for (const setup of setups) await setup(root, names)
  const errorOf = (clients: Clients, names: Names) =>
    run(clients, names, root).then(
      () => 'allowed',
      (error: Error) => error.message.replaceAll(names.object, 'NAME'),
    )
  const before = await stateOf(root, names)
  const error = await errorOf(bob, names)
  const namesNothing = requirements.length === 0 || call === 'InitProducerId without a transactional id'
  expect(error).toMatch(namesNothing ? 'allowed' : REFUSAL)
  expect(await errorOf(bob, namesOf(`shop.anna.missing${runs}x`)), 'for missing objects').toBe(error)
  expect(await stateOf(root, names)).toBe(before)
  const isForOperators = requirements.some(({ permissions }) => !permissions.some(isPatternPermission))
  const createsForAws = call === 'CreateQueue' || call === 'CreateTopic'
  const byOwner = await errorOf(ann, names)
  // An exchange could route dead letters, with their keys and priorities, to a shared queue.
  if (call === 'queue.declare with a dead-letter exchange') expect(byOwner).toMatch('only to a queue that is its own')
  // These would show the backend's instances.
  else if (call === 'requestAll' || call === 'responders') expect(byOwner).toMatch(/lacks the .*'observe'/)
  else expect(byOwner, 'as the owner').toMatch(isForOperators ? REFUSAL : createsForAws ? 'The name of' : 'allowed')
})
