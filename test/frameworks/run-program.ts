/** Runs the programs of job frameworks against a node. */
import { execFile } from 'node:child_process'
import process from 'node:process'
import { promisify } from 'node:util'
import type { MeshNode } from '../../node/index.ts'

/** Runs a program with the node's Redis URL in `REDIS`, and resolves with its output. It ends its own workers. */
export async function runProgram(interpreter: string, file: string, node: MeshNode, signal: AbortSignal) {
  const env = { ...process.env, REDIS: `redis://127.0.0.1:${node.adapterPorts.redis}`, PYTHONDONTWRITEBYTECODE: '1' }
  return (await promisify(execFile)(interpreter, [file], { env, signal, killSignal: 'SIGINT' })).stdout
}
