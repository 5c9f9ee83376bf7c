/**
 * Bugs to plant in a copy of the build. Each is the result of a careless change. If the suite found none of them, its
 * valid runs would prove nothing.
 *
 * Each bug names the run that finds it. Some bugs are not found reliably by a run of a minute. For these the list names
 * the simulator's mutation that finds them.
 */

export interface Edit {
  /** The path of the file in the build's folder. */
  readonly file: string
  /** This text must occur in the file exactly once. */
  readonly find: string
  readonly replace: string
}

/** The settings of a fault-injection run that finds a planted bug. */
export interface Finder {
  readonly workload: string
  /** A value for `--nemesis`. */
  readonly nemesis: string
  readonly seconds: number
  /** The seed of the first run. If that run finds nothing, the next seeds are tried. */
  readonly seed: number
  /** The number of nodes. Default: three. */
  readonly nodes?: number
  /** Operations per second, if not the workload's default. */
  readonly rate?: number
  /** A value for `--sizes`. */
  readonly sizes?: string
  readonly nodeOptions?: Readonly<Record<string, unknown>>
}

export interface PlantedBug {
  readonly name: string
  /** The rule that the product follows and the bug breaks. */
  readonly rule: string
  readonly edits: readonly Edit[]
  readonly finder: Finder
  /** The anomalies that this bug causes. Any other anomaly is luck, or another bug. */
  readonly anomalies: readonly string[]
  /** Whether the bug is found so fast and reliably that every change can be tested with it. */
  readonly quick: boolean
}

/**
 * A bug that is left to the simulators: its name, and that of the same mutation in test/sim/mutations.ts or
 * test/system/mutations.ts.
 */
export interface SimulatedBug {
  readonly name: string
  readonly rule: string
  readonly simulator: 'core' | 'system'
  readonly planted: string
  /** Why a run of real processes does not find the bug reliably. */
  readonly why: string
}

const small = { checkpointBytes: 65_536 }

export const plantedBugs: readonly PlantedBug[] = [
  {
    name: 'ack before sync',
    rule: 'a confirmed message is synced on a majority',
    edits: [
      {
        file: 'node/storage/wal.js',
        find: 'await this.#writer.write(buffers, batchBytes);',
        replace:
          'for (const { append, completes } of taken.parts)\n            if (completes)\n                append.resolve();\n' +
          '        await this.#writer.write(buffers, batchBytes);',
      },
    ],
    // A single node is its own majority, so all data that it forgets is lost.
    finder: { workload: 'queue', nemesis: 'lost-writes', seconds: 15, seed: 1, rate: 500, nodes: 1 },
    anomalies: ['lost', 'dropped', 'repeated', 'resurrected', 'duplicated', 'diverged'],
    quick: false,
  },
  {
    name: 'ack before commit',
    rule: 'an entry is committed when a majority has it',
    edits: [
      {
        file: 'raft/base/quorum.js',
        find: 'if (count > half)\n            reached = value',
        replace: 'reached = value',
      },
    ],
    // This seed first cuts the leader off from its peers, but not from its clients.
    finder: { workload: 'queue', nemesis: 'partition', seconds: 10, seed: 1055, rate: 500 },
    anomalies: ['lost', 'dropped', 'repeated', 'resurrected', 'duplicated', 'diverged'],
    quick: false,
  },
  {
    name: 'stale length',
    rule: 'a consistent answer is current: the leader asks a majority before it answers',
    edits: [
      {
        file: 'node/gateway/queries/queries.js',
        find: 'if (query.consistent !== true)',
        replace: 'if (query.consistent !== undefined)',
      },
    ],
    finder: { workload: 'linearizable', nemesis: 'lag', seconds: 20, seed: 1, rate: 300 },
    anomalies: ['nonlinearizable'],
    quick: false,
  },
  {
    name: 'goes on after a failed write',
    rule: 'a node whose write or sync has failed stops itself',
    edits: [
      {
        file: 'node/core/core.js',
        find: 'this.#options.onFailed(failure);',
        replace: "if (failure.code !== 'StorageFailed') this.#options.onFailed(failure);",
      },
    ],
    finder: { workload: 'queue', nemesis: 'failing-sync', seconds: 12, seed: 3 },
    anomalies: ['survived'],
    quick: false,
  },
  {
    name: 'stale ack accepted',
    rule: 'an ack that comes too late is reported as stale',
    edits: [
      {
        file: 'node/machine/apply/settle.js',
        find: 'notice: { tag: logHeader.sequence(view, at), stale }',
        replace: 'notice: { tag: logHeader.sequence(view, at), stale: [] }',
      },
    ],
    finder: { workload: 'consumers', nemesis: 'clients', seconds: 30, seed: 1 },
    anomalies: ['resurrected', 'prefetch'],
    quick: false,
  },
  {
    name: 'session table missing from the checkpoint',
    rule: 'a checkpoint holds the last sequence number of each session',
    edits: [
      {
        file: 'node/machine/checkpoint/sessions.js',
        find: 'Object.assign(session, fields);',
        replace: 'Object.assign(session, fields, { lastSequence: 0 });',
      },
    ],
    finder: { workload: 'exactly-once', nemesis: 'kill', seconds: 20, seed: 1, nodeOptions: small },
    anomalies: ['diverged', 'repeated', 'duplicated'],
    quick: false,
  },
  {
    name: 'sequence check off',
    rule: 'a repeated publish is not applied again',
    edits: [
      {
        file: 'node/machine/apply/publish.js',
        find: 'const repeats = Math.min(expected - first, count)',
        replace: 'const repeats = Math.min(0, count)',
      },
    ],
    finder: { workload: 'exactly-once', nemesis: 'slow-sync', seconds: 20, seed: 1 },
    anomalies: ['repeated', 'duplicated'],
    quick: false,
  },
  {
    name: 'effects run twice',
    rule: 'a message that is given back returns to its queue once',
    edits: [
      {
        file: 'node/machine/delivery/end-delivery.js',
        find: 'queue.backlog.requeue(range, untilMs, isUndone);',
        replace: 'for (let i = 0; i < 2; i++)\n        queue.backlog.requeue(range, untilMs, isUndone);',
      },
    ],
    finder: { workload: 'consumers', nemesis: 'none', seconds: 12, seed: 1 },
    anomalies: ['repeated'],
    quick: true,
  },
  {
    name: 'lost redelivery',
    rule: 'the unsettled messages of a session return to their queues when the session is gone',
    edits: [
      {
        file: 'node/machine/delivery/end-delivery.js',
        find: 'row < endRow && !queue.deleted',
        replace: "row < endRow && how.why !== 'returned'",
      },
    ],
    finder: { workload: 'consumers', nemesis: 'clients', seconds: 15, seed: 1 },
    anomalies: ['dropped', 'lost'],
    quick: true,
  },
  {
    name: 'FIFO broken on requeue',
    rule: 'a returned message goes back to its old place',
    edits: [
      {
        file: 'node/machine/backlog/message-heap.js',
        find: 'if (!this.#isAfter(parent, spare))\n                break;',
        replace: 'break;',
      },
    ],
    finder: { workload: 'consumers', nemesis: 'none', seconds: 12, seed: 1 },
    anomalies: ['reordered'],
    quick: true,
  },
  {
    name: 'reply to the wrong session',
    rule: 'a reply goes to the session that asked',
    edits: [
      {
        file: 'node/requests/requests.js',
        find: 'const session = this.#options.gateway.session(requester);\n        if (session?.socket.open) {',
        replace:
          'const own = this.#options.gateway.session(requester);\n' +
          '        const session = request % 5 === 0 && this.last?.socket.open ? this.last : own;\n' +
          '        this.last = own;\n' +
          '        if (session?.socket.open) {',
      },
    ],
    finder: { workload: 'request-reply', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['crossed', 'forged', 'denied'],
    quick: true,
  },
  {
    name: 'responders of other nodes not seen',
    rule: 'a request finds a responder at any node',
    edits: [
      {
        file: 'node/requests/requests.js',
        find: 'new ResponderPicker(node, machine,',
        replace:
          'new ResponderPicker(node, { sessions: { listeners: (topic) => machine.sessions.listeners(topic).filter(({ to }) => to.node === node) } },',
      },
    ],
    finder: { workload: 'request-reply', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['unheard'],
    quick: true,
  },
  {
    name: 'requestAll to any responder',
    rule: 'requestAll reaches each responder once, and no other in its place',
    edits: [{ file: 'node/requests/requests.js', find: 'isAddressed: listener > 0', replace: 'isAddressed: false' }],
    finder: { workload: 'request-reply', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['served twice'],
    quick: true,
  },
  {
    name: 'lost dead letter',
    rule: 'a message that fails too often is kept as a dead letter',
    edits: [
      {
        file: 'node/machine/delivery/dead-letters.js',
        find: 'enqueue(context, to, {',
        replace: 'if (context.index % 8 !== 0)\n        enqueue(context, to, {',
      },
    ],
    finder: { workload: 'dead-letters', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['dropped', 'lost'],
    quick: false,
  },
  {
    name: 'parent released early',
    rule: 'a parent in a flow becomes ready only when all its children have ended',
    edits: [
      {
        file: 'node/machine/flows/tracking.js',
        find: 'parent.unfinished > 0',
        replace: 'parent.unfinished > 1',
      },
    ],
    finder: { workload: 'flows', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['premature'],
    quick: false,
  },
  {
    name: 'parent left blocked',
    rule: 'a parent in a flow reacts to the failure of a child',
    edits: [{ file: 'node/machine/flows/tracking.js', find: 'flows.due.put(parent)', replace: 'return' }],
    finder: { workload: 'flows', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['stuck'],
    quick: false,
  },
  {
    name: 'key served twice at once',
    rule: 'messages with the same key are handed out one after the other',
    edits: [
      {
        file: 'node/machine/backlog/keyed-messages.js',
        find: 'busy < concurrency &&',
        replace: 'busy <= concurrency &&',
      },
    ],
    finder: { workload: 'journey', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['overlapping', 'reordered'],
    quick: true,
  },
  {
    name: 'half a transaction',
    rule: 'a transaction acknowledges and publishes, or does neither',
    edits: [
      {
        file: 'node/machine/apply/transaction.js',
        find: 'store(context, routed, frame, i, 1, attributes,',
        replace: 'context.index % 7 !== 0 && store(context, routed, frame, i, 1, attributes,',
      },
    ],
    finder: { workload: 'journey', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['halved'],
    quick: true,
  },
  {
    name: 'schedule fired twice',
    rule: 'a run that is proposed again has no effect',
    edits: [
      {
        file: 'node/machine/apply/fire.js',
        find: ' && run === schedule.runs + 1 && dueMs === schedule.dueMs;',
        replace: ';',
      },
      { file: 'node/machine/apply/fire.js', find: ' && schedule.dueMs <= scheduledForMs', replace: '' },
    ],
    // The leader proposes a run again if it was not applied within a second.
    finder: { workload: 'schedules', nemesis: 'slow-sync', seconds: 20, seed: 1 },
    anomalies: ['duplicated'],
    quick: false,
  },
  {
    name: 'schedule counted from now',
    rule: 'the next run follows from the due time of the last one, so a failover leaves none out',
    edits: [
      {
        file: 'node/replica/schedule-runner.js',
        find: 'fire(runMs, calendar.next(runMs))',
        replace: 'fire(runMs, calendar.next(nowMs))',
      },
    ],
    finder: { workload: 'schedules', nemesis: 'kill', seconds: 20, seed: 1 },
    anomalies: ['skipped', 'untimely'],
    quick: false,
  },
  {
    name: 'half a fan-out',
    rule: 'a publish is in all bound queues or in none',
    edits: [
      {
        file: 'node/machine/apply/publish.js',
        find: 'const appended = appendRoute(state, session, topicRoute, topic, attributes);',
        replace:
          'const appended = { ...topicRoute, queues: topicRoute.queues.filter((_, i) => i !== 1 || context.index % 7 !== 0) };',
      },
    ],
    finder: { workload: 'fanout', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['partial'],
    quick: true,
  },
  {
    name: 'AMQP channel keeps what it had',
    rule: 'what a channel of AMQP has not acknowledged goes back to its queue when the channel ends',
    edits: [
      {
        file: 'node/adapters/amqp/methods/consumers.js',
        find: "this.settle(delivery, 'requeue');",
        replace: "this.settle(delivery, 'ack');",
      },
    ],
    finder: { workload: 'amqp', nemesis: 'none', seconds: 10, seed: 1 },
    anomalies: ['dropped'],
    quick: true,
  },
  {
    name: 'stale page in a large body',
    rule: 'a body is delivered unchanged, whatever its size',
    edits: [
      {
        file: 'node/gateway/delivery-pump.js',
        find: 'bytes += delivery.message.length',
        // One page is replaced by an earlier one of the same body, so the length stays and the body can be decoded.
        replace:
          'if (delivery.message.length > 262144)\n' +
          '                delivery.message = new Uint8Array(delivery.message).copyWithin(131072, 65536, 69632);\n' +
          '            bytes += delivery.message.length',
      },
    ],
    finder: { workload: 'queue', nemesis: 'none', seconds: 5, seed: 1, sizes: 'mixed' },
    anomalies: ['corrupt'],
    quick: true,
  },
  {
    name: 'backfill that only moves the cursor',
    rule: 'a group gets every message that its cursor passes, also from a segment',
    edits: [
      {
        file: 'node/machine/apply/backfill.js',
        find: 'kept === 0)',
        replace: 'kept === 0 || from % 7 === 3)',
      },
    ],
    finder: { workload: 'stream', nemesis: 'none', seconds: 6, seed: 1 },
    anomalies: ['missed'],
    quick: true,
  },
  {
    name: 'old revision accepted',
    rule: 'a compare-and-set applies only if the key has the expected revision',
    edits: [
      {
        file: 'node/machine/delivery/key-writes.js',
        find: 'expected === (visible?.offset ?? null)',
        replace: '(expected === null) === (visible === undefined)',
      },
    ],
    finder: { workload: 'store', nemesis: 'none', seconds: 6, seed: 1 },
    anomalies: ['nonlinearizable'],
    quick: true,
  },
  {
    name: 'link position not compared',
    rule: 'of two runners that copy the same messages, only one commits',
    edits: [
      {
        file: 'node/machine/apply/transaction.js',
        find: 'keys.reserve(routed, frame, i, attributes,',
        replace: 'keys.reserve(routed, frame, i, undefined,',
      },
    ],
    finder: { workload: 'link', nemesis: 'none', seconds: 6, seed: 1 },
    anomalies: ['duplicated'],
    quick: true,
  },
  {
    name: 'link partition ignored',
    rule: 'a copy goes to the partition of its original, whichever runner sends it',
    edits: [{ file: 'node/machine/delivery/streams.js', find: 'published.partitionIn(name, i)', replace: 'undefined' }],
    finder: { workload: 'link', nemesis: 'none', seconds: 6, seed: 1 },
    anomalies: ['reordered'],
    quick: true,
  },
  {
    name: 'Kafka batch stored again',
    rule: 'a batch that an idempotent producer sends again is stored once',
    edits: [
      {
        file: 'node/machine/kafka/rules/idempotence.js',
        find: 'return stored;',
        replace: 'return undefined;',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 10, seed: 1 },
    anomalies: ['duplicated'],
    quick: true,
  },
  {
    name: 'Kafka abort forgotten',
    rule: 'a partition keeps the offsets of aborted transactions, and hides their records',
    edits: [
      {
        file: 'node/machine/stream/transactions.js',
        find: 'if (isCommitted || spans.length === 0)',
        replace: 'if (true)',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 10, seed: 1 },
    anomalies: ['aborted'],
    quick: false,
  },
  {
    name: 'Kafka offsets stored at an abort',
    rule: "a transaction's offsets take effect only with its commit",
    edits: [
      {
        file: 'node/machine/kafka/rules/transactions.js',
        find: 'if (!isCommitted)',
        replace: 'if (false)',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 10, seed: 1 },
    anomalies: ['halved'],
    quick: false,
  },
  {
    name: 'Kafka delayed EndTxn accepted',
    rule: "a request with the epoch of a producer's previous transaction does not end the next one",
    edits: [
      {
        file: 'node/machine/kafka/commands/producers.js',
        find: 'fields.epoch !== producer.epoch',
        replace: 'fields.epoch < producer.epoch - 1',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 10, seed: 1 },
    anomalies: ['torn'],
    quick: false,
  },
  {
    name: 'Kafka cleaner maps aborted records',
    rule: 'an aborted record does not replace the value of its key',
    edits: [
      {
        file: 'node/streams/cleaning/pass.js',
        find: ' || partition.isAborted(offset)',
        replace: '',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 20, seed: 1 },
    anomalies: ['lost', 'skipped'],
    quick: false,
  },
  {
    name: 'Kafka cleaner keeps aborted records',
    rule: 'a pass removes the aborted records before their offsets are forgotten',
    edits: [
      {
        file: 'node/streams/cleaning/pass.js',
        find: ' || this.#view.partition.isAborted(offset)',
        replace: '',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 20, seed: 1 },
    anomalies: ['aborted'],
    quick: false,
  },
  {
    name: 'Kafka cleaner drops unchanged keys',
    rule: 'a value stays if no dirty record has its key',
    edits: [
      {
        file: 'node/streams/cleaning/pass.js',
        find: 'this.#lastOffsets.get(key) ?? offset',
        replace: 'this.#lastOffsets.get(key) ?? this.#end',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 20, seed: 1 },
    anomalies: ['lost', 'skipped'],
    quick: false,
  },
  {
    name: 'Kafka timeout reported as a refusal',
    rule: 'a write with an unknown outcome never gets an error that means that it is not written',
    edits: [
      {
        file: 'node/adapters/kafka/errors.js',
        find: '?? Code.requestTimedOut',
        replace: '?? Code.notEnoughReplicas',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'none', seconds: 10, seed: 1 },
    anomalies: ['unexpected'],
    quick: false,
  },
  {
    name: 'Kafka offset out of range at a follower',
    rule: 'a node catches up before it says that an offset is out of range',
    edits: [
      {
        file: 'node/adapters/kafka/partitions/fetch.js',
        find: 'await this.#context.catchUp();',
        replace: '',
      },
    ],
    finder: { workload: 'kafka', nemesis: 'lag', seconds: 20, seed: 1 },
    anomalies: ['denied'],
    quick: false,
  },
  {
    name: 'SQS group free while its batch is in flight',
    rule: 'a key is busy while any of its messages is in flight, also if one receive has taken several',
    edits: [
      {
        file: 'node/machine/backlog/keyed-messages.js',
        find: 'busy < concurrency &&',
        replace: 'busy !== concurrency &&',
      },
    ],
    finder: { workload: 'sqs', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['overtaken'],
    quick: true,
  },
  {
    name: 'SQS message deduplicated by its group',
    rule: 'a confirmed message is stored, unless an earlier one had the same deduplication id',
    edits: [
      {
        file: 'node/adapters/sqs/messages/send.js',
        find: ': deduplicationId,',
        replace: ': key,',
      },
    ],
    finder: { workload: 'sqs', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['lost'],
    quick: false,
  },
  {
    name: 'Redis transaction without its resident keys',
    rule: 'a transaction changes its values in memory together with its queues and streams',
    edits: [{ file: 'node/machine/redis/transactions.js', find: 'prepared?.commit?.write()', replace: 'undefined' }],
    finder: { workload: 'redis', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['duplicated', 'halved'],
    quick: true,
  },
  {
    name: 'Redis script reads the local clock',
    rule: 'the time of a script comes from its log entry',
    edits: [
      {
        file: 'node/machine/redis/resident/keyspace.js',
        find: 'Math.round(state.wallMs + (aheadMs ?? 0))',
        replace: 'Date.now()',
      },
    ],
    finder: { workload: 'bullmq', nemesis: 'none', seconds: 8, seed: 1 },
    anomalies: ['diverged'],
    quick: true,
  },
  {
    name: 'Redis read at a stale replica',
    rule: 'a node catches up before it answers a command that only reads',
    edits: [
      {
        file: 'node/adapters/redis/execution/attempt.js',
        find: 'await reads.catchUp();',
        replace: ';',
      },
    ],
    finder: { workload: 'redis', nemesis: 'lag', seconds: 15, seed: 1 },
    anomalies: ['stale', 'resurrected'],
    quick: false,
  },
  {
    name: 'excuse of silence that confirms reads',
    rule: 'a read waits for a majority, also while a long script excuses the silence of peers',
    edits: [
      {
        file: 'raft/driver.js',
        find: 'readIndex(timeoutMs) {',
        replace: 'readIndex(timeoutMs) {\n        if (this.excusesSilence) return Promise.resolve();',
      },
    ],
    finder: { workload: 'redis', nemesis: 'lag', seconds: 30, seed: 1 },
    anomalies: ['stale', 'resurrected'],
    quick: false,
  },
  {
    name: 'bucket error taken as a loss',
    rule: 'an offloaded page is lost only after an operator has accepted that',
    edits: [
      { file: 'node/streams/page-store.js', find: '(pages.isFinal && isDamage && object.isLost)', replace: 'true' },
    ],
    finder: { workload: 'offload', nemesis: 'bucket', seconds: 30, seed: 23 },
    anomalies: ['gone', 'missed'],
    quick: false,
  },
  {
    name: 'bucket upload not verified',
    rule: 'a node reads an object before it relies on it',
    edits: [
      { file: 'node/bucket/upload.js', find: '() => verifyObject(options,', replace: '() => void (options,' },
      { file: 'node/bucket/evictor.js', find: 'await verifier.verify(segment,', replace: 'void (segment,' },
    ],
    // This seed draws the fault `truncated uploads`.
    finder: { workload: 'offload', nemesis: 'bucket', seconds: 30, seed: 17 },
    anomalies: ['damaged'],
    quick: false,
  },
]

export const simulatedBugs: readonly SimulatedBug[] = [
  {
    name: 'vote forgotten on restart',
    rule: 'a vote is on the disk before it is sent',
    simulator: 'core',
    planted: 'forget the vote in a crash',
    why: 'it takes a restart between two votes of one term',
  },
  {
    name: 'no PreVote',
    rule: 'a node that comes back does not raise the term',
    simulator: 'core',
    planted: 'campaign without a pre-vote',
    why: 'clients cannot tell the extra election from the one that the fault causes',
  },
  {
    name: 'excuse of silence that ends early',
    rule: 'a long script causes no election',
    simulator: 'core',
    planted: 'end the excuse with the own stall',
    why: 'a busy machine causes elections as well, and clients cannot tell them apart',
  },
  {
    name: 'log cut at the first bad record',
    rule: 'the confirmations of a node that may have lost data do not count',
    simulator: 'system',
    planted: 'raise no doubt over what recovery has lost',
    why: 'the damaged node has to become leader, with the vote of a node that lags',
  },
  {
    name: 'dead letter doubled by a resend',
    rule: 'a rejection that is sent again finds nothing open',
    simulator: 'system',
    planted: 'make another dead letter of a rejection that is sent again',
    why: 'the answer to the rejection has to be lost while the consumer still holds an older message',
  },
  {
    name: 'expiry after a clock jump',
    rule: 'a time to live counts in the time of the machine, which no clock moves',
    simulator: 'system',
    planted: "let the wall clock drive the machine's time",
    why: 'the clocks of a majority have to jump while messages wait',
  },
  {
    name: 'redrive that stops other queues',
    rule: 'a redrive holds up no other queue',
    simulator: 'system',
    planted: 'hand out nothing while a redrive goes on',
    why: 'a busy machine stops queues for seconds as well, and simulated time does not depend on the machine',
  },
]
