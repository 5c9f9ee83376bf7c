/** The client against scripted responses, as Amazon's API reference for S3 describes them. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { S3Client } from '../../node/bucket/s3/client.ts'
import { credentialSource } from '../../node/bucket/s3/credentials.ts'
import { type S3Options, Sender } from '../../node/bucket/s3/sender.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { realDiskFolder } from '../support/place.ts'

type Reply = (response: ServerResponse) => void

const { signal } = new AbortController()
const env = { AWS_ACCESS_KEY_ID: 'DUMMYID', AWS_SECRET_ACCESS_KEY: 'dummysecret', AWS_SESSION_TOKEN: 'dummytoken' }
const basics = { env, clock: systemClock, wallNow: Date.now, random: () => 1 }
const reply =
  (status: number, body = '', headers = {}): Reply =>
  (response) =>
    response.writeHead(status, { 'Content-Length': body.length, ...headers }).end(body)
const error = (status: number, code: string, more = '', headers = {}) =>
  reply(status, `<?xml version="1.0"?>\n<Error><Code>${code}</Code>${more}</Error>`, headers)
const range = reply(206, 'cde', { 'Content-Range': 'bytes 2-4/9' })

/** The last reply repeats. Backoffs are recorded and skipped. */
async function scripted(replies: readonly Reply[], more: Partial<S3Options> = {}) {
  const [requests, backoffs] = [[] as (IncomingMessage & { body: string })[], [] as number[]]
  const server = createServer(async (request, response) => {
    const count = requests.push(Object.assign(request, { body: await text(request).catch(() => '') }))
    replies[Math.min(count, replies.length) - 1]!(response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const setTimer = (ms: number, callback: () => void) =>
    systemClock.setTimer(ms < 10_000 && backoffs.push(ms) ? 0 : ms, callback)
  const client = new S3Client('acme', {
    ...basics,
    options: { endpoint },
    clock: { ...systemClock, setTimer },
    ...more,
  })
  return {
    client,
    endpoint,
    requests,
    backoffs,
    get: async () => `${Buffer.from(await client.get('k', 2, 3, signal))}`,
  }
}

it.each([
  [500, 'InternalError'],
  [503, 'ServiceUnavailable'],
  [400, 'RequestTimeout'],
  [400, 'BadDigest'],
  [400, 'ExpiredToken'],
  [409, 'OperationAborted'],
  [200, 'InternalError'],
])('repeats a whole upload after %i %s', async (status, code) => {
  const { client, requests } = await scripted([error(status, code), reply(200)])
  await client.put('p/k', [Buffer.from('ab'), Buffer.from('c')], signal)
  expect(requests.map(({ url, body }) => `${url} ${body}`)).toEqual(['/acme/p/k abc', '/acme/p/k abc'])
  expect(requests[1]!.headers).toMatchObject({
    'content-md5': createHash('md5').update('abc').digest('base64'),
    'x-amz-security-token': 'dummytoken',
    authorization: expect.stringMatching(/SignedHeaders=\S*content-md5/),
  })
})

it.each([
  [503, 'SlowDown'],
  [400, 'ThrottlingException'],
])('backs off exponentially after %i %s, and then gives up', async (status, code) => {
  const { get, backoffs } = await scripted([error(status, code)])
  await expect(get()).rejects.toThrow(`${status} ${code}`)
  expect(backoffs).toEqual([400, 800, 1_600])
})

it.each([
  [403, 'InvalidAccessKeyId', false],
  [403, 'InvalidObjectState', false],
  [404, 'NoSuchBucket', false],
  [404, '', false],
  [404, 'NoSuchKey', true],
])('reports %i %s at once, with endpoint, bucket and key, and without credentials', async (status, code, isDamage) => {
  const { get, requests, endpoint } = await scripted([error(status, code, `<Message>${Object.values(env)}</Message>`)])
  const failure = await get().catch((thrown) => thrown)
  expect([requests.length, failure.isDamage]).toEqual([1, isDamage])
  expect(failure.message).toContain(`GET s3://acme/k at ${endpoint}: ${status} ${code}`)
  expect(failure.message).not.toMatch(/dummy/i)
})

it.each<[string, Reply]>([
  ['a reset', (response) => response.destroy()],
  [
    'a truncated body',
    (response) => response.writeHead(206, { 'Content-Length': 3 }).write('c', () => response.destroy()),
  ],
  ['a short range', reply(206, 'cd', { 'Content-Range': 'bytes 2-3/9' })],
  ['another range', reply(206, 'abc', { 'Content-Range': 'bytes 0-2/9' })],
  ['the page of a proxy', reply(200, '<html>Log in</html>')],
  ['the static page of a proxy', reply(200, '<html>Back soon</html>', { ETag: '"1"', 'Content-Type': 'text/html' })],
  ['an error with an ETag', error(200, 'InternalError', '', { ETag: '"1"', 'Content-Type': 'application/xml' })],
])('repeats a read after %s', async (_, first) => {
  expect(await (await scripted([first, range])).get()).toBe('cde')
})

it('returns less only at the end of the object, and accepts a store that ignores the range', async () => {
  const { get } = await scripted([
    reply(206, 'cd', { 'Content-Range': 'bytes 2-3/4' }),
    error(416, 'InvalidRange'),
    reply(200, 'abcdefg', { ETag: '"1"' }),
  ])
  expect([await get(), await get(), await get()]).toEqual(['cd', '', 'cde'])
})

it('ends a request that gets no response, or an endless one', async () => {
  await expect((await scripted([() => {}], { idleMs: 20 })).get()).rejects.toThrow('no response for 20 ms')
  await expect((await scripted([reply(200, 'x'.repeat(5e6))])).get()).rejects.toThrow('longer than')
})

it('takes a copy as done only when the body of the 200 says so', async () => {
  const done = reply(200, ' \n<CopyObjectResult xmlns="x"><ETag>1</ETag></CopyObjectResult>')
  const { client, requests } = await scripted([
    error(200, 'SlowDown'),
    reply(200, '  '),
    done,
    error(200, 'AccessDenied'),
  ])
  await client.copy('a/k', 'b/k', signal)
  expect(requests.map(({ headers }) => headers['x-amz-copy-source'])).toEqual(Array(3).fill('/acme/a/k'))
  await expect(client.copy('a/k', 'b/k', signal)).rejects.toThrow('200 AccessDenied')
})

it('deletes a missing object, but not in a missing bucket', async () => {
  const { client } = await scripted([error(404, 'NoSuchKey'), error(404, 'NoSuchBucket')])
  await client.delete('k', signal)
  await expect(client.delete('k', signal)).rejects.toThrow('NoSuchBucket')
})

it('follows the pages of a listing, through an empty page and invalid XML', async () => {
  const row = (key: string) =>
    `<Contents><Key>${key}</Key><LastModified>2020-01-01T00:00:00.000Z</LastModified><Size>7</Size></Contents>`
  const page = (rows: string, token = '') =>
    reply(
      200,
      `<ListBucketResult xmlns="x"><IsTruncated>${token !== ''}</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>${rows}</ListBucketResult>`,
      { Date: 'Wed, 01 Jan 2020 00:01:00 GMT' },
    )
  const { client, requests } = await scripted([
    page(row('a&amp;&#x62;'), '1+/='),
    page('', '2'),
    reply(200, '<ListBucketResult>'),
    page(row('c')),
  ])
  const objects = []
  for await (const some of client.list('p/', signal)) objects.push(...some)
  expect(objects).toEqual(['a&b', 'c'].map((key) => ({ key, bytes: 7, ageMs: 60_000 })))
  expect(requests.map(({ url }) => new URLSearchParams(url).get('continuation-token'))).toEqual([
    null,
    '1+/=',
    '2',
    '2',
  ])
})

it("signs with the store's time after RequestTimeTooSkewed", async () => {
  const { get, requests } = await scripted(
    [error(403, 'RequestTimeTooSkewed', '<ServerTime>2020-01-01T05:00:00Z</ServerTime>'), range],
    { wallNow: () => 0 },
  )
  await get()
  await get()
  expect(requests.map(({ headers }) => headers['x-amz-date'])).toEqual([
    '19700101T000000Z',
    '20200101T050000Z',
    '20200101T050000Z',
  ])
})

it.each([
  error(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'eu-west-1' }),
  error(400, 'AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>'),
])('adopts the region that the store names (%#)', async (first) => {
  const { get, requests } = await scripted([first, range])
  await get()
  expect(requests.map(({ headers }) => headers.authorization!.split('/')[2])).toEqual(['us-east-1', 'eu-west-1'])
})

it('follows a temporary redirect for one request, but not to another host', async () => {
  const other = await scripted([range])
  const to = (origin: string) => error(307, 'TemporaryRedirect', '', { Location: `${origin}/acme/k` })
  const { get } = await scripted([to(other.endpoint), to(other.endpoint.replace('127.0.0.1', 'localhost'))])
  expect(await get()).toBe('cde')
  await expect(get()).rejects.toThrow('is not followed')
  expect(other.requests).toHaveLength(1)
})

it("forms Amazon's host names, and needs a region for that", () => {
  const urlOf = (bucket: string, region?: string) =>
    new Sender(bucket, { ...basics, options: { region } }).urlOf({ key: 'p/k' }).href
  expect(urlOf('acme', 'eu-west-1')).toBe('https://acme.s3.eu-west-1.amazonaws.com/p/k')
  expect(urlOf('a.b', 'cn-north-1')).toBe('https://s3.cn-north-1.amazonaws.com.cn/a.b/p/k')
  expect(() => urlOf('acme')).toThrow('bucket.region')
})

it('reads the file of credentials again, and takes one profile', async () => {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const credentialsFile = path.join(folder, 'credentials')
  let nowMs = 0
  const source = credentialSource({ credentialsFile }, env, { ...systemClock, now: () => nowMs })
  await expect(source.get()).rejects.toThrow(`${credentialsFile} cannot be read`)
  for (const id of ['first', 'second']) {
    writeFileSync(
      credentialsFile,
      `[default]\r\naws_access_key_id = ${id}\r\naws_secret_access_key="s=/"\n[other]\naws_access_key_id=no`,
    )
    nowMs += 1_000
    expect(await source.get()).toEqual({ accessKeyId: id, secretAccessKey: 's=/' })
  }
})

it("signs with the keys that the AWS SDK finds, if the credentials are 'aws'", async () => {
  const folder = realDiskFolder()
  onTestFinished(() => {
    vi.unstubAllEnvs()
    rmSync(folder, { recursive: true })
  })
  // The SDK must find nothing of the machine that runs the test, and must ask no server.
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true')
  vi.stubEnv('AWS_CONFIG_FILE', path.join(folder, 'config'))
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', path.join(folder, 'credentials'))
  writeFileSync(path.join(folder, 'credentials'), '[default]\naws_access_key_id=FILEID\naws_secret_access_key=dummy')
  const { endpoint, requests } = await scripted([range, error(403, 'InvalidToken', '<Message>dummytoken</Message>')])
  const get = () =>
    new S3Client('acme', { ...basics, env: {}, options: { endpoint, credentials: 'aws' } }).get('k', 2, 3, signal)
  await get()
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
  await expect(get()).rejects.toThrow('[redacted] (credentials from @aws-sdk/credential-provider-node)')
  expect(
    requests.map(({ headers }) => [
      /Credential=(\w+)/.exec(headers.authorization!)![1],
      headers['x-amz-security-token'],
    ]),
  ).toEqual([
    ['FILEID', undefined],
    ['DUMMYID', 'dummytoken'],
  ])
})

it.each([
  [{ endpoint: 'https://id:dummysecret@store' }, /^bucket.endpoint: must be a URL such as \S+, without credentials$/],
  [{ endpoint: 'store:9000' }, /bucket.endpoint/],
  [{ endpont: 'x' }, /bucket.*endpoint/],
  [{ credentials: 'aws', credentialsFile: 'f' }, /not both/],
  [{ localBytes: '1GiB' }, /bucket.localBytes/],
])('the node option %j is refused', (bucket, message) => {
  const options = { id: 'n1', listen: '127.0.0.1:0', dataDir: 'd', cluster: { n1: 'ws://127.0.0.1:0' }, bucket }
  expect(() => parseNodeOptions(options)).toThrow(message)
})
