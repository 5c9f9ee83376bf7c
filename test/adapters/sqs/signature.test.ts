/** Checks Signature Version 4 against signatures from Amazon's SDK. The requests are captured, and never sent. */
import { PublishCommand, SNSClient } from '@aws-sdk/client-sns'
import { SendMessageCommand, SQSClient } from '@aws-sdk/client-sqs'
import { describe, expect, it } from 'vitest'
import { readSignature, type SignedRequest, verifySignature } from '../../../node/adapters/sqs/signature.ts'
import { fc } from '../../support/property.ts'

process.env.AWS_EC2_METADATA_DISABLED = 'true'

const SECRET = 'dummy/secret+of/forty/characters/0123456'
const credentials = { accessKeyId: 'DUMMYKEY', secretAccessKey: SECRET }
const config = { region: 'eu-test-1', endpoint: 'http://127.0.0.1:9324', credentials, maxAttempts: 1 }
const NOW = Date.UTC(2026, 0, 31, 23, 59, 30)
const MINUTE = 60_000

type Signer = Awaited<ReturnType<SQSClient['config']['signer']>>
type SdkRequest = Parameters<Signer['sign']>[0]
type SignOptions = NonNullable<Parameters<Signer['sign']>[1]>
type Presigner = { presign(request: SdkRequest, options: SignOptions & { expiresIn: number }): Promise<SdkRequest> }

const signer = await new SQSClient(config).config.signer()

/** The request as an HTTP server gives it. */
function received({ method, path, query = {}, headers, body = '' }: SdkRequest): SignedRequest {
  const pairs = Object.entries(query).flatMap(([name, values]) =>
    [values ?? ''].flat().map((value) => `${encodeURIComponent(name)}=${encodeURIComponent(value)}`),
  )
  const rawHeaders = Object.entries(headers).flatMap((pair) => pair.map((text) => Buffer.from(text).toString('latin1')))
  const bytes = typeof body === 'string' ? Buffer.from(body) : new Uint8Array(body)
  return { method, url: pairs.length > 0 ? `${path}?${pairs.join('&')}` : path, rawHeaders, body: bytes }
}

function unsigned(parts: Partial<SdkRequest>): SdkRequest {
  const headers = { host: '127.0.0.1:9324', ...parts.headers }
  return { method: 'POST', protocol: 'http:', hostname: '127.0.0.1', path: '/', ...parts, headers }
}

async function signed(parts: Partial<SdkRequest> = {}, options: SignOptions = {}): Promise<SignedRequest> {
  return received(await signer.sign(unsigned(parts), { signingDate: new Date(NOW), ...options }))
}

async function presigned(parts: Partial<SdkRequest> = {}): Promise<SignedRequest> {
  const request = unsigned({ method: 'GET', query: { Action: 'ListQueues' }, ...parts })
  const options = { signingDate: new Date(NOW), expiresIn: 3600 }
  return received(await (signer as unknown as Presigner).presign(request, options))
}

/** The request that a client of the SDK would send in `send`. */
async function captured(send: (options: object) => Promise<unknown>): Promise<SignedRequest> {
  let request: SdkRequest | undefined
  const handle = async (given: SdkRequest) => {
    request = given
    throw new Error('captured')
  }
  await expect(send({ ...config, requestHandler: { handle } })).rejects.toThrow('captured')
  return received(request!)
}

function outcomeOf(request: SignedRequest, nowMs = NOW, secret = SECRET): string {
  try {
    const signature = readSignature(request)
    if (signature === undefined) return 'unsigned'
    verifySignature(request, signature, secret, nowMs)
    return 'ok'
  } catch (error) {
    expect(error).toMatchObject({ name: 'SignatureError', message: expect.not.stringContaining(secret) })
    return `${(error as { code: string }).code}: ${(error as Error).message}`
  }
}

/** Replaces a header by those that `change` returns for its value. */
function withHeader(request: SignedRequest, name: string, change: (value: string) => string[]): SignedRequest {
  const at = request.rawHeaders.indexOf(name)
  const replaced = change(request.rawHeaders[at + 1]!).flatMap((value) => [name.toUpperCase(), value])
  return { ...request, rawHeaders: request.rawHeaders.toSpliced(at, 2, ...replaced) }
}

const MISMATCH = /^SignatureDoesNotMatch: /

describe('a request of the SDK', () => {
  const message = { QueueUrl: 'http://127.0.0.1:9324/000000000000/orders', MessageBody: 'grüße 🙂' }

  it('is verified for SQS and SNS, and only with its secret', async () => {
    const sqs = await captured((options) => new SQSClient(options).send(new SendMessageCommand(message)))
    const sns = await captured((options) => new SNSClient(options).send(new PublishCommand({ Message: 'a b+c' })))
    for (const [service, request] of Object.entries({ sqs, sns })) {
      expect(readSignature(request)).toMatchObject({ accessKeyId: 'DUMMYKEY', region: 'eu-test-1', service })
      expect(outcomeOf(request, Date.now())).toBe('ok')
      // The signing key of the right secret is cached now.
      expect(outcomeOf(request, Date.now(), `${SECRET}x`)).toMatch(MISMATCH)
    }
  })

  it('fails after any change', async () => {
    const request = await signed({
      query: { a: '1+2' },
      headers: { 'x-amz-target': 'AmazonSQS.ListQueues' },
      body: '{}',
    })
    expect(outcomeOf(request)).toBe('ok')
    const changed = [
      { ...request, method: 'PUT' },
      { ...request, url: '/other?a=1%2B2' },
      { ...request, url: '/?a=1+2' },
      { ...request, url: '/?a=1%2B2&b' },
      { ...request, url: '/?a=1%2B2&X-Amz-Date=1' },
      { ...request, body: Buffer.from('[]') },
      withHeader(request, 'host', () => ['other']),
      withHeader(request, 'x-amz-target', () => ['AmazonSQS.PurgeQueue']),
      withHeader(request, 'x-amz-target', (value) => [value, 'AmazonSQS.PurgeQueue']),
      withHeader(request, 'x-amz-target', () => []),
      withHeader(request, 'x-amz-date', () => ['20260131T235931Z']),
      withHeader(request, 'authorization', (value) => [value.replace('eu-test-1', 'eu-test-2')]),
    ]
    for (const each of changed) expect(outcomeOf(each)).toMatch(MISMATCH)
  })

  it('has its body checked, with or without a header for the hash', async () => {
    const options = { unsignableHeaders: new Set(['x-amz-content-sha256']) }
    const request = withHeader(await signed({ body: 'a' }, options), 'x-amz-content-sha256', () => [])
    expect(outcomeOf(request)).toBe('ok')
    expect(outcomeOf({ ...request, body: Buffer.from('b') })).toMatch(MISMATCH)
    const headers = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
    expect(outcomeOf(await signed({ headers }))).toMatch(/^IncompleteSignature: UNSIGNED-PAYLOAD/)
    expect(outcomeOf(await presigned({ headers }))).toMatch(/^IncompleteSignature: UNSIGNED-PAYLOAD/)
  })

  it.each(['host', 'x-amz-target'])('must sign the header %s', async (name) => {
    const request = await signed({ headers: { 'x-amz-target': 'a' } }, { unsignableHeaders: new Set([name]) })
    expect(outcomeOf(request)).toBe(`IncompleteSignature: the header '${name}' must be signed`)
  })

  it('may have any region, but no other service', async () => {
    expect(outcomeOf(await signed({}, { signingRegion: 'elasticmq' }))).toBe('ok')
    expect(outcomeOf(await signed({}, { signingService: 's3' }))).toMatch(/service sqs or sns or sts$/)
  })

  it('is valid for 15 minutes around its time, also across midnight', async () => {
    const request = await signed()
    for (const sign of [1, -1]) {
      expect(outcomeOf(request, NOW + sign * 15 * MINUTE)).toBe('ok')
      expect(outcomeOf(request, NOW + sign * (15 * MINUTE + 1))).toMatch(/^RequestExpired: .* at 20260131T235930Z/)
    }
    const nextDay = withHeader(request, 'x-amz-date', () => ['20260201T000000Z'])
    expect(outcomeOf(nextDay)).toMatch(/^SignatureDoesNotMatch: the date in the credential's scope/)
  })

  it('may have its time in the header Date', async () => {
    const options = { unsignableHeaders: new Set(['x-amz-date']) }
    const request = withHeader(await signed({}, options), 'x-amz-date', () => [])
    expect(outcomeOf(request)).toMatch(/^IncompleteSignature: .*X-Amz-Date/)
    expect(outcomeOf({ ...request, rawHeaders: [...request.rawHeaders, 'Date', new Date(NOW).toUTCString()] })).toBe(
      'ok',
    )
  })
})

describe('the canonical form', () => {
  it.each(['/0/q.fifo', '/a/', '//a//b//', '/a/./b/../c', '/..', '/a%20b/%C3%BC%2F', "/a:b@c+d!*'()~_", '/100%'])(
    'of the path %s is that of the SDK',
    async (path) => expect(outcomeOf(await signed({ path }))).toBe('ok'),
  )

  it('of any query is that of the SDK', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'ab-.1A %+=&/~*!ü🙂'), maxLength: 4 })
    const queries = fc.dictionary(text, fc.array(text, { minLength: 1, maxLength: 3 }))
    const property = fc.property(queries, async (query) => {
      expect(outcomeOf(await signed({ query }))).toBe('ok')
      expect(outcomeOf(await presigned({ query }))).toBe('ok')
    })
    await fc.assert(property, { numRuns: 100 })
  })

  it('does not depend on how a query is written', async () => {
    const request = await signed({ query: { a: 'x y', b: '', c: 'ü~=' } })
    expect(outcomeOf({ ...request, url: '/?c=%c3%bc%7E=&&b&a=x+y' })).toBe('ok')
  })

  it('joins repeated headers, and ignores their padding', async () => {
    const request = await signed({ headers: { 'X-Padded': ' a  \t "b   c" ', 'x-list': '2,1 0', 'x-text': 'voilà' } })
    expect(outcomeOf(request)).toBe('ok')
    expect(outcomeOf(withHeader(request, 'x-list', () => [' 2 ', '1   0']))).toBe('ok')
    expect(outcomeOf(withHeader(request, 'x-list', () => ['1 0', '2']))).toMatch(MISMATCH)
  })
})

describe('a presigned URL', () => {
  it('is valid until it expires', async () => {
    const request = await presigned({ path: '/000000000000/orders' })
    expect(readSignature(request)).toMatchObject({ accessKeyId: 'DUMMYKEY', region: 'eu-test-1', service: 'sqs' })
    expect(outcomeOf(request, NOW + 60 * MINUTE)).toBe('ok')
    expect(outcomeOf(request, NOW + 60 * MINUTE + 1)).toMatch(/^RequestExpired: .*after 3600 seconds/)
    expect(outcomeOf(request, NOW - 16 * MINUTE)).toMatch(/^RequestExpired: .*15 minutes/)
  })

  it('allows no other call', async () => {
    const request = await presigned()
    const replaced = (from: string, to: string) => outcomeOf({ ...request, url: request.url.replace(from, to) })
    expect(replaced('ListQueues', 'PurgeQueue')).toMatch(MISMATCH)
    expect(replaced('Expires=3600', 'Expires=3601')).toMatch(MISMATCH)
    expect(replaced('Expires=3600', 'Expires=604801')).toMatch(/^IncompleteSignature: X-Amz-Expires/)
    expect(replaced('?', '?X-Amz-Signature=0&')).toBe('IncompleteSignature: the query has X-Amz-Signature twice')
    expect(outcomeOf({ ...request, body: Buffer.from('Action=PurgeQueue') })).toMatch(MISMATCH)
    const rawHeaders = [...request.rawHeaders, 'X-Amz-Target', 'AmazonSQS.PurgeQueue']
    expect(outcomeOf({ ...request, rawHeaders })).toMatch(/'x-amz-target' must be signed/)
    expect(outcomeOf({ ...(await signed()), url: request.url })).toMatch(/^IncompleteSignature: .* both/)
  })
})

describe('a malformed signature', () => {
  it('is not a missing one', () => {
    expect(outcomeOf(received(unsigned({ query: { Action: 'ListQueues' } })))).toBe('unsigned')
    expect(outcomeOf(received(unsigned({ query: { 'X-Amz-Signature': '0' } })))).toMatch(/lacks X-Amz-Algorithm/)
  })

  it.each<[string, RegExp, string, string]>([
    ['authorization', /^\S+/, 'Bearer', 'must use AWS4-HMAC-SHA256'],
    ['authorization', /Credential/, 'Key', 'lacks Credential'],
    ['authorization', /DUMMYKEY\//, '', 'must have the form'],
    ['authorization', /aws4_request/, 'aws5', 'must have the form'],
    ['authorization', /eu-test-1/, 'r'.repeat(512), 'longer than 512'],
    ['authorization', /host;/, 'host;host;', 'a header twice'],
    ['authorization', /host;/, 'host;;', 'must be names'],
    ['authorization', /.$/, '', '64 lower-case'],
    ['authorization', /^.*$/, '$&,$&', 'has SignedHeaders twice'],
    ['x-amz-date', /0131/, '0231', 'YYYYMMDDTHHMMSSZ'],
    ['x-amz-date', /^.*$/, '2026', 'YYYYMMDDTHHMMSSZ'],
  ])('is named: %s with %s replaced', async (name, from, to, cause) => {
    const request = withHeader(await signed(), name, (value) => [value.replace(from, to)])
    expect(outcomeOf(request)).toMatch(new RegExp(`^IncompleteSignature: .*${cause}`))
  })
})
