/**
 * Runs the programs of docs/migrate/from-celery.md with Debian's Celery, and checks what that page says does not work.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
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
/** The page's application, and its worker's log. */
let onMeshmq: Application
let log: () => string

/** A folder with the page's tasks.py. Each application has its own queue, since their workers share the cluster. */
class Application {
  readonly #folder: string

  constructor(queue: string, settings = '') {
    this.#folder = path.join(folder, queue)
    mkdirSync(this.#folder)
    const onTestCluster = tasks
      .replace(':5672/', `:${mesh.node('n1').amqpPort}/`)
      .replace(':6379/', `:${mesh.node('n2').adapterPorts.redis}/`)
    const lines = [onTestCluster, `app.conf.task_default_queue = '${queue}'`, settings, MORE_TASKS]
    writeFileSync(path.join(this.#folder, 'tasks.py'), lines.join('\n'))
  }

  /** Returns the lines that the program prints. */
  async run(program: string): Promise<string[]> {
    const { stdout } = await promisify(execFile)(PYTHON, ['-c', program], { cwd: this.#folder })
    return stdout.trim().split('\n')
  }

  /** Returns a function that gives the worker's log. The worker and its pool are one process group. */
  startWorker(name: string): () => string {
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
    const worker = spawn(PYTHON, args, { cwd: this.#folder, detached: true, stdio: ['ignore', 'ignore', 'pipe'] })
    workers.push(worker)
    let printed = ''
    worker.stderr.on('data', (chunk) => {
      printed += chunk
    })
    return () => printed
  }
}

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' }, redis: { listen: '127.0.0.1:0' } })
  onMeshmq = new Application('celery')
  log = onMeshmq.startWorker('meshmq')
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

it('with results in meshmq, the worker logs why a chord fails, and the callback does not run', async () => {
  // The worker runs one task at a time, so the second of these comes after any callback of the chords.
  const wait = 'for _ in range(2): add.delay(0, 0).get(timeout=30)'
  const states = await onMeshmq.run(`${CHORDS}${wait}\nfor result in results: print(result.state)`)
  expect(states).toEqual(['PENDING', 'PENDING'])
  await eventually(() => log().includes("unknown command 'ZADD': meshmq has no sorted sets"))
})

it('with results in a database, chords run', async () => {
  const application = new Application('database', "app.conf.result_backend = 'db+sqlite:///results.db'")
  // Celery creates its tables at their first use, and fails if two processes do that at once.
  await application.run("from tasks import app; app.AsyncResult('none').state")
  application.startWorker('database')
  expect(await application.run(`${CHORDS}for result in results: print(result.get(timeout=30))`)).toEqual(['6', '8'])
})

it('the backend rpc:// refuses chords', async () => {
  const application = new Application('rpc', "app.conf.result_backend = 'rpc://'")
  await expect(application.run(CHORDS)).rejects.toThrow('result backend does not support chords')
})

it('a result just below 1 MiB arrives, and the caller gets an error for a larger one', async () => {
  const program = `
from tasks import text
print(len(text.delay(1_048_000).get(timeout=30)))
print(text.delay(1024 * 1024).get(timeout=30, propagate=False))`
  expect(await onMeshmq.run(program)).toEqual(['1048000', expect.stringContaining('a message of Pub/Sub may have')])
})

it('the Redis port as the broker fails with an error that recommends AMQP', async () => {
  const application = new Application('redis', 'app.conf.broker_url = app.conf.result_backend')
  const sending = application.run('from tasks import add; add.delay(1, 2)')
  await expect(sending).rejects.toThrow(/unknown command 'SADD'.*for Celery use AMQP/)
})
