/** The backups of one cluster in a folder, on disk or in a bucket: their names, and the deletion of old ones. */
import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type BackupOutput, openBackupOutput, removeAbandoned } from './backup-output.ts'

export interface BackupFolder {
  /** The whole path or URL. */
  pathOf(name: string): string
  /** Lists the names that begin with `start`. */
  names(start: string, stop: AbortSignal): Promise<string[]>
  create(name: string, force: boolean, stop: AbortSignal): Promise<BackupOutput>
  remove(name: string, stop: AbortSignal): Promise<void>
}

const TIME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/
const START = 'meshmq-'

export function localFolder(folder: string): BackupFolder {
  return {
    pathOf: (name) => join(folder, name),
    names: async (start) => (await readdir(folder)).filter((name) => name.startsWith(start)),
    async create(name, force) {
      await mkdir(folder, { recursive: true, mode: 0o700 })
      // No later backup has the name of a killed one, so look at the temporary files of all generated names.
      await removeAbandoned(folder, (file) => file.startsWith(START) && file.endsWith('.backup'))
      return openBackupOutput(join(folder, name), force)
    },
    remove: (name) => rm(join(folder, name), { force: true }),
  }
}

/**
 * The backups of one cluster and of one kind. Those that refer to the bucket expire, so they are a series of their own,
 * and never displace a self-contained backup.
 */
export class BackupSeries {
  readonly #folder: BackupFolder
  readonly #start: string
  readonly #end: string
  readonly #stop: AbortSignal
  /** The time in the name of the new backup. */
  #newMs = Math.floor(Date.now() / 1_000) * 1_000

  constructor(folder: BackupFolder, clusterName: string, refers: boolean, stop: AbortSignal) {
    this.#folder = folder
    this.#start = `${START}${clusterName}-`
    this.#end = refers ? '.referring.backup' : '.backup'
    this.#stop = stop
  }

  /** Opens the new backup. If an earlier one has the name of this second, it takes the next free one. */
  async create(): Promise<BackupOutput> {
    // The folder may not exist yet, and credentials that may only write cannot list it.
    const taken = await this.#times().catch((): number[] => [])
    while (taken.includes(this.#newMs)) this.#newMs += 1_000
    return this.#folder.create(this.#nameAt(this.#newMs), false, this.#stop)
  }

  /**
   * Deletes older backups, the oldest first, so that `keep` remain with the new one. Yields the path of each, with the
   * error if it remains, or that of the folder if it cannot be listed. Backups with a later time, as from a wrong clock,
   * are neither counted nor deleted.
   */
  async *prune(keep: number): AsyncGenerator<{ readonly path: string; readonly error?: unknown }> {
    let older: number[] = []
    try {
      older = (await this.#times()).filter((ms) => ms < this.#newMs).sort((a, b) => a - b)
    } catch (error) {
      yield { path: this.#folder.pathOf(''), error }
    }
    for (const ms of older.slice(0, Math.max(0, older.length - (keep - 1)))) {
      this.#stop.throwIfAborted()
      const path = this.#folder.pathOf(this.#nameAt(ms))
      yield await this.#folder.remove(this.#nameAt(ms), this.#stop).then(
        () => ({ path }),
        (error: unknown) => ({ path, error }),
      )
    }
  }

  #nameAt(ms: number): string {
    return `${this.#start}${new Date(ms).toISOString().replace(/[-:]|\.\d+/g, '')}${this.#end}`
  }

  async #times(): Promise<number[]> {
    return (await this.#folder.names(this.#start, this.#stop)).flatMap((name) => {
      const ms = Date.parse(name.slice(this.#start.length, -this.#end.length).replace(TIME, '$1-$2-$3T$4:$5:$6Z'))
      return !Number.isNaN(ms) && this.#nameAt(ms) === name ? [ms] : []
    })
  }
}
