/** `python-calls`: a Python program calls another, through meshmq's AMQP port, RabbitMQ or NATS. */
import { spawn } from 'node:child_process'
import path from 'node:path'
import { createInterface } from 'node:readline'
import type { BenchOptions } from '../options.ts'
import { type Load, measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import { type Server, startPeer } from '../protocols/servers.ts'

const PYTHON =
  process.env.BENCH_PYTHON ?? path.join(import.meta.dirname, '../../node_modules/.cache/python-clients/bin/python')
const ADVICE =
  "Run 'node scripts/install-programs.js python-clients', or set BENCH_PYTHON to a Python with pika and nats-py"

/** The kernel counts CPU time in steps of 10 ms, so a round has enough calls to cost the cheapest server many steps. */
const loads = [
  { name: 'one at a time', inFlight: 1, calls: 3_000 },
  { name: '64 in flight', inFlight: 64, calls: 20_000 },
]

export function pythonCallsWorkload({ sizes, messages }: BenchOptions): ProtocolWorkload {
  const loadsOf = (size: number) =>
    loads.map(
      ({ name, inFlight, calls }): Load => ({
        name: `${name}, ${size} B`,
        round: async (server, id) => ({ '': await runRound(server, id, messages ?? calls, inFlight, size) }),
      }),
    )
  return { protocol: 'python-calls', startPeer, loads: sizes.flatMap(loadsOf) }
}

async function runRound(server: Server, id: string, count: number, inFlight: number, size: number): Promise<Phase> {
  const isMeshmq = server.amqpUrl !== undefined
  const place = isMeshmq ? [server.amqpUrl, `amq.request.echo.${id}`] : [server.peerUrls![0]!, `echo.${id}`]
  using service = startRole('serve', ...place)
  await service.nextLine()
  using caller = startRole('call', ...place, `${count}`, `${inFlight}`, `${size}`)
  await caller.nextLine()
  return await measurePhase(server, async () => {
    caller.input.end('\n')
    return { count, seconds: Number(await caller.nextLine()) }
  })
}

function startRole(role: 'serve' | 'call', ...args: string[]) {
  const child = spawn(PYTHON, [path.join(import.meta.dirname, 'roles.py'), role, ...args], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  child.on('error', (error) => process.stderr.write(`${error.message}\n`))
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    input: child.stdin,
    async nextLine(): Promise<string> {
      const { done, value } = await lines.next()
      if (done) throw new Error(`the Python program '${role}' has failed. ${ADVICE}`)
      return value
    },
    [Symbol.dispose]() {
      if (child.pid !== undefined) child.kill()
    },
  }
}
