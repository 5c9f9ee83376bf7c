/** A real S3-compatible store on loopback: SeaweedFS, which `node scripts/install-programs.js bucket` installs. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { systemClock } from '../../node/base/clock.ts'
import { S3Client } from '../../node/bucket/s3/client.ts'
import { Sender } from '../../node/bucket/s3/sender.ts'
import { sleep } from '../stats/figures.ts'

const PROGRAM = path.resolve(import.meta.dirname, '../../node_modules/.cache/seaweedfs-4.18/bin/weed')
const PORT_FLAGS = ['s3', 'master', 'volume', 'filer'].flatMap((part) => [`${part}.port`, `${part}.port.grpc`])
const START_MS = 85_000

export const STORE_PORTS = PORT_FLAGS.length
export const BUCKET = 'meshmq'
export const DUMMY_KEY = { accessKey: 'dummykeyid', secretKey: 'dummysecret' }

export interface RealStore {
  /** For the node option `bucket`. */
  readonly options: { readonly endpoint: string; readonly credentialsFile: string }
  readonly client: S3Client
  /** Stops the store, and deletes its folder. */
  close(): Promise<void>
}

/** Resolves when objects can be written to the bucket `BUCKET`. */
export async function startObjectStore(folder: string, ports: readonly number[]): Promise<RealStore> {
  if (!existsSync(PROGRAM)) throw new Error('SeaweedFS is missing: run node scripts/install-programs.js bucket')
  const file = (name: string) => path.resolve(folder, name)
  mkdirSync(folder, { recursive: true })
  const identities = [{ name: 'test', credentials: [DUMMY_KEY], actions: ['Admin', 'Read', 'Write', 'List'] }]
  writeFileSync(file('s3.json'), JSON.stringify({ identities }))
  writeFileSync(
    file('credentials'),
    `aws_access_key_id=${DUMMY_KEY.accessKey}\naws_secret_access_key=${DUMMY_KEY.secretKey}\n`,
  )
  const flags = [
    ...['ip=127.0.0.1', 'ip.bind=127.0.0.1', 'master.telemetry=false', 's3', 's3.port.iceberg=0'],
    ...['master.volumeSizeLimitMB=1024', 'volume.max=100', `dir=${file('')}`, `s3.config=${file('s3.json')}`],
    ...PORT_FLAGS.map((flag, i) => `${flag}=${ports[i]}`),
  ]
  const log = openSync(file('log'), 'w')
  const child = spawn(PROGRAM, ['server', ...flags.map((flag) => `-${flag}`)], {
    cwd: folder,
    stdio: ['ignore', log, log],
  })
  closeSync(log)
  const [exited, kill] = [once(child, 'exit'), () => child.kill('SIGKILL')]
  process.once('exit', kill)
  const close = async () => {
    process.off('exit', kill)
    kill()
    await exited
    rmSync(folder, { recursive: true, force: true })
  }
  const options = { endpoint: `http://127.0.0.1:${ports[0]}`, credentialsFile: file('credentials') }
  const settings = { options, env: {}, clock: systemClock, wallNow: Date.now, random: Math.random }
  const [client, signal] = [new S3Client(BUCKET, settings), AbortSignal.timeout(START_MS)]
  while (!signal.aborted && child.exitCode === null) {
    try {
      await new Sender(BUCKET, settings).send(
        { method: 'PUT', key: '', read: ({ status }) => status === 200 || status === 409 || undefined },
        signal,
      )
      await client.put('ready', [Buffer.alloc(4096)], signal)
      return { options, client, close }
    } catch {
      await sleep(200)
    }
  }
  const output = readFileSync(file('log'), 'utf8').slice(-2_000)
  await close()
  throw new Error(`SeaweedFS has not started: ${output}`)
}
