/**
 * Runs the programs of docs/migrate/from-celery.md with Debian's Celery, and checks what that page says does not work.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { realDiskFolder } from '../support/place.ts'

const PYTHON = '/usr/bin/python3'
const page = readFileSync(new URL('../../docs/migrate/from-celery.md', import.meta.url), 'utf8')
const [tasks, calls] = Array.from(page.matchAll(/^```python\n(.*?)^```$/gms), (block) => block[1]) as [string, string]
const MORE_TASKS = `
@app.task
def total(numbers):
    return sum(numbers)

@app.task
def text(length):
    return 'x' * length
`
const CHORDS = `
from celery import chord, group
from tasks import add, total
results = [chord([add.s(1, 1), add.s(2, 2)])(total.s()), (group([add.s(1, 1), add.s(3, 3)]) | total.s())()]
`

const folder = realDiskFolder()
let mesh: LoopbackMesh
const workers: ChildProcess[] = []
/** The page's application. */
let onMeshmq: Application

/** A folder with the page's tasks.py. Each application has its own queue, since their workers share the cluster. */
class Application {
  readonly #folder: string

  constructor(queue: string, settings = '') {
    this.#folder = path.join(folder, queue)
    mkdirSync(this.#folder)
    const onTestCluster = tasks.replaceAll(':6379/', `:${mesh.node('n2').adapterPorts.redis}/`)
    const lines = [onTestCluster, `app.conf.task_default_queue = '${queue}'`, settings, MORE_TASKS]
    writeFileSync(path.join(this.#folder, 'tasks.py'), lines.join('\n'))
  }

  /** Returns the lines that the program prints. */
  async run(program: string): Promise<string[]> {
    const { stdout } = await promisify(execFile)(PYTHON, ['-c', program], { cwd: this.#folder })
    return stdout.trim().split('\n')
  }

  /** The worker and its pool are one process group. */
  startWorker(name: string): void {
    const args = [
      '-m',
      'celery',
      '-A',
      'tasks',
      'worker',
      '--concurrency=1',
      '--without-mingle',
      `--hostname=${name}@test`,
    ]
    workers.push(spawn(PYTHON, args, { cwd: this.#folder, detached: true, stdio: 'ignore' }))
  }
}

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' }, redis: { listen: '127.0.0.1:0' } })
  onMeshmq = new Application('celery')
  onMeshmq.startWorker('meshmq')
})

afterAll(async () => {
  for (const worker of workers) if (worker.exitCode === null) process.kill(-worker.pid!, 'SIGKILL')
  await mesh.close()
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
})

it('the page’s tasks, retries, chains and groups print what its comments say', async () => {
  const expected = Array.from(calls.matchAll(/# (.*)$/gm), (comment) => comment[1])
  expect(expected).toHaveLength(4)
  expect(await onMeshmq.run(calls)).toEqual(expected)
})

it('a result is kept in meshmq for a day', async () => {
  const program = `
from tasks import add, app
result = add.delay(1, 2)
result.get(timeout=30)
print(round(app.backend.client.ttl('celery-task-meta-' + result.id) / 3600))`
  expect(await onMeshmq.run(program)).toEqual(['24'])
})

it('chords run', async () => {
  expect(await onMeshmq.run(`${CHORDS}for result in results: print(result.get(timeout=30))`)).toEqual(['6', '8'])
})

it('with AMQP as the broker, chords run too', async () => {
  const broker = `amqp://guest:guest@127.0.0.1:${mesh.node('n1').amqpPort}/`
  const application = new Application(
    'amqp',
    `app.conf.update(broker_url='${broker}', broker_transport_options={'confirm_publish': True})`,
  )
  application.startWorker('amqp')
  expect(await application.run(`${CHORDS}for result in results: print(result.get(timeout=30))`)).toEqual(['6', '8'])
})

it('a result just below 8 MiB arrives, and the caller gets an error for a larger one', async () => {
  const program = `
from tasks import text
print(len(text.delay(8_380_000).get(timeout=60)))
print(isinstance(text.delay(8_500_000).get(timeout=60, propagate=False), Exception))`
  expect(await onMeshmq.run(program)).toEqual(['8380000', 'True'])
})
