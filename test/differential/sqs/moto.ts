/** moto's server on loopback. It keeps everything in memory. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { ServerProcess } from '../../../bench/brokers/server-process.ts'

/** Where scripts/install-programs.js puts moto. */
const FOLDER = path.resolve(import.meta.dirname, '../../../node_modules/.cache/moto-5.2.7')
const ENVIRONMENT = {
  AWS_EC2_METADATA_DISABLED: 'true',
  MOTO_ACCOUNT_ID: '000000000000',
  MOTO_SQS_ENFORCE_STRICT_QUEUE_PURGE_BEHAVIOUR: 'false',
}

export interface Moto {
  readonly endpoint: string
  close(): Promise<void>
}

export async function startMoto(port: number): Promise<Moto> {
  if (!existsSync(path.join(FOLDER, 'complete'))) {
    throw new Error('moto is missing: run `node scripts/install-programs.js moto`')
  }
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-moto-'))
  const command = [path.join(FOLDER, 'bin/python'), '-m', 'moto.server', '-H', '127.0.0.1', '-p', `${port}`] as const
  const server = new ServerProcess('moto', command, path.join(folder, 'out'), ENVIRONMENT)
  const endpoint = `http://127.0.0.1:${port}`
  await server.ready(async () => (await fetch(`${endpoint}/moto-api/data.json`)).text())
  const close = async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  }
  return { endpoint, close }
}
