/** Each kind of text file that a node or the command line reads, in each form in which editors save it. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { Readable } from 'node:stream'
import { fromIni } from '@aws-sdk/credential-provider-ini'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { credentialSource } from '../../node/bucket/s3/credentials.ts'
import { callerOf } from '../../node/cli/connect/connect.ts'
import { readContexts } from '../../node/cli/connect/context-file.ts'
import { readContent } from '../../node/cli/io/body.ts'
import { readJsonFile } from '../../node/cli/io/json-file.ts'
import { readNewPassword } from '../../node/cli/io/password-prompt.ts'
import { readLines } from '../../node/cli/io/read-lines.ts'
import { writeCertificates } from '../../node/cli/local/cert.ts'
import { gatherOptions } from '../../node/cli/local/start-options.ts'
import { checkCredentials, readCredentials } from '../../node/net/tls/credentials.ts'
import { TestAuthority } from '../support/certificates.ts'

const authority = new TestAuthority()
const tls = { ...(await authority.sign()), plain: 'refuse' } as const
const folder = path.join(authority.folder, 'meshmq')
mkdirSync(folder)

beforeAll(() => {
  vi.stubEnv('XDG_CONFIG_HOME', authority.folder)
  vi.stubEnv('APPDATA', authority.folder)
})

afterAll(() => vi.unstubAllEnvs())

function save(content: string | Buffer, name = 'file'): string {
  writeFileSync(path.join(folder, name), content)
  return path.join(folder, name)
}

const WORD = 'Grüße aus Köln'
const json = (value: object) => JSON.stringify(value, undefined, 2)
/** OpenSSL writes such lines before a block. */
const pem = (file: string) => `friendlyName: ${WORD}\n${readFileSync(file, 'utf8').trim()}`
const serialOf = (text: unknown) => new X509Certificate(text as string).serialNumber
const keyOf = (text: unknown) => createPrivateKey(text as string).export({ format: 'jwk' }).d
const server = ['ws://127.0.0.1:1']
const caller = (options: object) => callerOf({ server, ...options } as never)
const nodeOptions = (options: object) =>
  gatherOptions({ id: 'n1', listen: '127.0.0.1:1', cluster: { n1: server[0]! }, data: folder, ...options })
const bucketKeys = (credentialsFile: string, profile = 'default') =>
  credentialSource({ credentialsFile }, { AWS_PROFILE: profile }, systemClock).get()

async function nodeSerial(files: object): Promise<string> {
  return checkCredentials(tls, await readCredentials({ ...tls, ...files })).leaf.serialNumber
}

/** Signs a certificate with the CA whose files were saved, and tells whether the original CA verifies it. */
async function signsWith(other: string): Promise<boolean> {
  save(readFileSync(path.join(authority.folder, other)), other)
  const [made] = await writeCertificates(folder, [{ name: 'n', hosts: ['127.0.0.1'] }], 1)
  return new X509Certificate(readFileSync(made!.cert)).verify(new X509Certificate(readFileSync(tls.ca)).publicKey)
}

type Kind = [kind: string, text: string, read: (file: string) => unknown, expected: unknown, name?: string]

const [cert, key, ca] = [pem(tls.cert), pem(tls.key), pem(tls.ca)]
const contexts = { contexts: { a: { token: WORD } } }
const kinds: Kind[] = [
  ['configuration', json({ clusterName: WORD }), (config) => nodeOptions({ config }).clusterName, WORD],
  ['definitions', json({ queues: [{ queue: WORD }] }), readJsonFile, { queues: [{ queue: WORD }] }],
  ['JSON body', json([WORD]), async (file) => (await readContent(undefined, { file, jsonBody: true }))!.body, [WORD]],
  ['secret', WORD, (secretFile) => nodeOptions({ secretFile }).secret, WORD],
  ['secret of access keys', WORD, (accessKeySecretFile) => nodeOptions({ accessKeySecretFile }).accessKeySecret, WORD],
  ['new password', ` ${WORD} `, readNewPassword, ` ${WORD} `],
  ['password', `${WORD} `, async (passwordFile) => (await caller({ user: 'a', passwordFile })).password, `${WORD} `],
  ['token', WORD, async (tokenFile) => (await caller({ tokenFile })).token, WORD],
  ['saved contexts', json(contexts), readContexts, contexts, 'contexts.json'],
  ["node's certificate", cert, (file) => nodeSerial({ cert: file }), serialOf(cert)],
  ["node's key", key, (file) => nodeSerial({ key: file }), serialOf(cert)],
  ["node's CA", ca, (file) => nodeSerial({ ca: file }), serialOf(cert)],
  ["client's CA", ca, async (tlsCa) => serialOf((await caller({ tlsCa })).tls!.ca), serialOf(ca)],
  [
    "client's certificate",
    cert,
    async (tlsCert) => serialOf((await caller({ tlsCert, tlsKey: tls.key })).tls!.cert),
    serialOf(cert),
  ],
  ["client's key", key, async (tlsKey) => keyOf((await caller({ tlsCert: tls.cert, tlsKey })).tls!.key), keyOf(key)],
  ['CA that signs', ca, () => signsWith('ca-key.pem'), true, 'ca.pem'],
  ['key that signs', pem(path.join(authority.folder, 'ca-key.pem')), () => signsWith('ca.pem'), true, 'ca-key.pem'],
  [
    "bucket's credentials",
    `[default]\naws_access_key_id = dummy\naws_secret_access_key = ${WORD}`,
    bucketKeys,
    { accessKeyId: 'dummy', secretAccessKey: WORD },
  ],
]

const utf16 = (text: string) => Buffer.from(text, 'utf16le')
const windows = (text: string) => `${text}\n`.replaceAll('\n', '\r\n')
const forms: Record<string, (text: string) => string | Buffer> = {
  'UTF-8': (text) => text,
  'UTF-8 with a mark': (text) => `\uFEFF${text}\n`,
  CRLF: windows,
  'blank lines': (text) => `${text}\n\n \t\n`,
  'blank lines with CRLF': (text) => windows(`${text}\n\n`),
  'UTF-16LE with a mark': (text) => utf16(`\uFEFF${windows(text)}`),
  'UTF-16BE with a mark': (text) => utf16(`\uFEFF${windows(text)}`).swap16(),
}

describe.each(kinds)('a file with the %s', (_, text, read, expected, name = 'file') => {
  const reading = async (content: string | Buffer) => await read(save(content, name))

  it('is read in each form', async () => {
    for (const [form, write] of Object.entries(forms)) expect(await reading(write(text)), form).toEqual(expected)
  })

  const refusal = (encoding: string) => `${name}: the text is not valid ${encoding}`

  it('is refused with its name in another encoding, or if it is damaged', async () => {
    await expect(reading(Buffer.from(text, 'latin1'))).rejects.toThrow(refusal('UTF-8'))
    await expect(reading(utf16(`\uFEFF${text.replace('ü', '\ud800')}`))).rejects.toThrow(refusal('UTF-16'))
    await expect(reading(utf16([...`\uFEFF${text}`, ''].join('\0')))).rejects.toThrow(refusal('UTF-16'))
    await expect(reading(Buffer.from(`${text}ü`).subarray(0, -1))).rejects.toThrow(refusal('UTF-8'))
  })

  it('is refused in UTF-16 without a mark, although its bytes may be valid UTF-8', async () => {
    const ascii = text.replace(WORD, 'Greetings')
    for (const content of [utf16(text), utf16(ascii), utf16(ascii).swap16()])
      await expect(reading(content)).rejects.toThrow(/not valid UTF-8; .*UTF-16 without a byte-order mark/)
  })
})

it.each([
  ['half a pair', utf16('\uFEFFa\nb\n\udc00c\nd\n')],
  ['half a pair, big-endian', utf16('\uFEFFa\nb\n\udc00c\nd\n').swap16()],
  ['half a character at the end', utf16('\uFEFFa\nb\nc').subarray(0, -1)],
])('lines in UTF-16 end with an error at %s', async (_, bytes) => {
  const lines: string[] = []
  const reading = async () => {
    for await (const line of readLines({ name: 'input', stream: Readable.from([bytes]) })) lines.push(String(line))
  }
  await expect(reading()).rejects.toThrow('input, line 3: the text is not valid UTF-16')
  expect(lines).toEqual(['a', 'b'])
})

describe("the bucket's credentials", () => {
  const keys = 'aws_access_key_id = dummy\naws_secret_access_key = right'

  it.each([
    '[p]\naws_access_key_id = dummy # rotated in May\naws_secret_access_key = right\t; and again',
    '[p] ; the archive [old]\naws_access_key_id=dummy\naws_secret_access_key=a#b;c=d',
    `[p]\n${keys}\n# aws_session_token = old\n  ;aws_secret_access_key = old`,
    `[p]\n${keys}\ns3 =\n  aws_secret_access_key = nested\n\n  aws_session_token = nested`,
    `[p]\ns3 =\n  addressing_style = path\n${keys}\n  aws_session_token = indented`,
    `[p]\n${keys}\naws_secret_access_key =\naws_session_token = # none`,
    `[p]\n${keys}\n[other]\naws_session_token = other\ns3 =\n[p]\n  aws_secret_access_key = later`,
    `aws_session_token = outside\n[p]\n${keys}`,
    `[p]\n${keys}\n[profile p]\naws_secret_access_key = other\n[P]\naws_secret_access_key = other`,
  ])('are those that the AWS SDK reads from %j', async (text) => {
    const filepath = save(text)
    const configFilepath = path.join(folder, 'absent')
    const { accessKeyId, secretAccessKey, sessionToken } = await fromIni({
      filepath,
      configFilepath,
      profile: 'p',
      ignoreCache: true,
    })()
    expect(await bucketKeys(filepath, 'p')).toEqual({ accessKeyId, secretAccessKey, sessionToken })
  })

  it.each([
    keys,
    `${keys}\n[default]\nregion = x`,
    `[ default ]\nAWS_ACCESS_KEY_ID="dummy"\nAWS_SECRET_ACCESS_KEY='right'`,
  ])('are read as in release 0.4.0 from %j', async (text) =>
    expect(await bucketKeys(save(text))).toEqual({ accessKeyId: 'dummy', secretAccessKey: 'right' }),
  )
})
