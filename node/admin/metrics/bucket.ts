/** The metrics of the bucket. A cluster without a bucket has none of them. */
import type { Registry } from 'prom-client'
import type { BucketMetrics } from '../../../wire/model/management/bucket.ts'
import { addCounter, addGauge } from './series.ts'

export function addBucket(registry: Registry, bucket: BucketMetrics): void {
  const gauge = (name: string, help: string, value: number) => addGauge(registry, name, help, value)
  const counter = (name: string, help: string, value: number) => addCounter(registry, name, help, value)
  gauge('meshmq_bucket_up', "1 while this node's work with the bucket succeeds", Number(bucket.isUsable))
  gauge('meshmq_bucket_objects', 'Offloaded segments', bucket.objects)
  gauge('meshmq_bucket_objects_limit', 'Objects at which further segments stay local', bucket.objectsMax)
  gauge('meshmq_bucket_object_bytes', 'Size of their objects', bucket.objectBytes)
  gauge('meshmq_bucket_offloaded_bytes', 'Their size before compression', bucket.offloadedBytes)
  gauge('meshmq_bucket_waiting_bytes', 'Size of the closed segments without an object', bucket.waitingBytes)
  gauge('meshmq_bucket_deletion_bytes', 'Size of the objects that will be deleted', bucket.deletionBytes)
  gauge('meshmq_bucket_local_bytes', "Size of this node's copies of offloaded segments", bucket.localBytes)
  gauge(
    'meshmq_bucket_borrowed_objects',
    'Objects still to be copied from the folder of another cluster',
    bucket.borrowed,
  )
  gauge('meshmq_bucket_damaged_objects', 'Objects that are missing or damaged', bucket.damaged)
  gauge('meshmq_bucket_lost_objects', 'Objects whose loss was accepted', bucket.lost)
  counter('meshmq_bucket_requests_total', 'Requests for objects, without their retries', bucket.requests)
  counter('meshmq_bucket_errors_total', 'Requests that have failed after their retries', bucket.errors)
  counter('meshmq_bucket_uploaded_bytes_total', 'Bytes that this node has uploaded', bucket.uploadedBytes)
  counter('meshmq_bucket_downloaded_bytes_total', 'Bytes that this node has downloaded', bucket.downloadedBytes)
}
