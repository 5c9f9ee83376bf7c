/** Permissions for topics. */
import { expect, it } from 'vitest'
import type { UserRights } from '../../../wire/model/permissions/types.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, sqsAt, useCluster } from './cluster.ts'
import { newTopic, RAW, refusalOf, snsAt } from './topics.ts'

const mesh = useCluster(1, { tokens: ['master'], accessKeySecret: 'the value that all nodes share, 0123456789' })

async function clientsOf(user: string, rights: UserRights) {
  const { admin } = closeAfterTest(await mesh().client('n1', { token: 'master' }))
  const { id, secret } = await admin.generateAccessKey()
  await admin.setUser(user, { accessKeys: { [id]: true }, rights })
  const settings = [endpointOf(mesh()), { accessKeyId: id, secretAccessKey: secret }] as const
  return [snsAt(...settings), sqsAt(...settings)] as const
}

async function expectDenied(...calls: Promise<unknown>[]): Promise<void> {
  const refusals = await Promise.all(calls.map(refusalOf))
  expect(refusals.map((each) => each.split(':')[0])).toEqual(calls.map(() => '403 AuthorizationError'))
}

it('A subscription resumes only for a creator who may use the topic, or by another Subscribe', async () => {
  const [sns, sqs] = await clientsOf('operator', { queues: ['#'], publish: ['#'], manage: true })
  const topic = await newTopic(sns, sqs)
  const { name, arn, QueueUrl, SubscriptionArn, bodies } = await topic.subscriber(RAW)
  for (const [user, queues] of Object.entries({ member: [name, topic.name], stranger: [name] })) {
    await sqs.deleteQueue({ QueueUrl })
    await (await clientsOf(user, { queues }))[1].createQueue({ QueueName: name })
    await topic.publish('x')
    expect(await bodies()).toEqual(user === 'member' ? ['x'] : [])
  }
  await topic.subscribe(arn)
  await topic.publish('resumed')
  expect(await bodies()).toEqual(['resumed'])
  const [member] = await clientsOf('member', { queues: [name, topic.name] })
  const { Attributes } = await member.getSubscriptionAttributes({ SubscriptionArn })
  expect(Attributes!.SubscriptionPrincipal).toBe('arn:aws:iam::000000000000:user/operator')
  const AttributeValue = JSON.stringify({ deadLetterTargetArn: `${arn}-foreign` })
  await expectDenied(
    member.setSubscriptionAttributes({ SubscriptionArn, AttributeName: 'RedrivePolicy', AttributeValue }),
  )
})

it('STS tells a user without permissions its account and name, if the signature is right', async () => {
  const credentials = await (await clientsOf('nobody', {}))[0].config.credentials()
  const ask = async (Action: string, change = {}) => {
    const { host, hostname, protocol, href } = new URL(endpointOf(mesh()))
    const request = {
      method: 'POST',
      protocol,
      hostname,
      path: '/',
      headers: { host },
      body: `Action=${Action}&Version=2011-06-15`,
    }
    const signer = await snsAt(href, { ...credentials, ...change }).config.signer()
    return (await fetch(href, await signer.sign(request, { signingService: 'sts' }))).text()
  }
  expect(await ask('GetCallerIdentity')).toContain(
    '<Account>000000000000</Account><Arn>arn:aws:iam::000000000000:user/nobody</Arn>',
  )
  expect(await ask('GetCallerIdentity', { secretAccessKey: 'wrong' })).toContain('SignatureDoesNotMatch')
  expect(await ask('AssumeRole')).toMatch(/InvalidAction.*AssumeRole/)
})

it('Publishing needs its own right, and a subscription those to its topic and its queue', async () => {
  const [owner, sqs] = await clientsOf('owner', { queues: ['#'] })
  const [topic, hidden] = [await newTopic(owner, sqs), await newTopic(owner, sqs)]
  const { TopicArn } = topic
  // No queue would get the message.
  await expectDenied(topic.publish('x'))
  const { arn: Endpoint, SubscriptionArn, bodies } = await topic.subscriber(RAW)

  const [publisher] = await clientsOf('publisher', { publish: [topic.name, 'new'] })
  expect(await publisher.createTopic({ Name: topic.name })).toMatchObject({ TopicArn })
  expect((await publisher.listTopics({})).Topics).toEqual([{ TopicArn }])
  await publisher.publish({ TopicArn, Message: 'allowed' })
  await expectDenied(
    publisher.publish({ TopicArn: hidden.TopicArn, Message: 'x' }),
    publisher.getTopicAttributes({ TopicArn: `${TopicArn}-missing` }),
    publisher.createTopic({ Name: 'new' }),
    publisher.deleteTopic({ TopicArn }),
    publisher.listTagsForResource({ ResourceArn: TopicArn }),
    publisher.listSubscriptionsByTopic({ TopicArn }),
  )

  const [neighbour] = await clientsOf('neighbour', { queues: [topic.name] })
  expect((await neighbour.listSubscriptions({})).Subscriptions).toEqual([])
  await expectDenied(
    neighbour.subscribe({ TopicArn, Protocol: 'sqs', Endpoint }),
    neighbour.getSubscriptionAttributes({ SubscriptionArn }),
    neighbour.unsubscribe({ SubscriptionArn }),
  )
  expect(await bodies()).toEqual(['allowed'])
})
