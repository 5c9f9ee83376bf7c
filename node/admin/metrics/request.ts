/** The metrics of requests, by the pattern of their responders. Only a few topics get a label. */
import type { Registry } from 'prom-client'
import { LATENCY_BOUNDS_MS, Outcome, type RequestMetrics } from '../../../wire/model/management/request-counts.ts'
import { addCounter, addCounters, addGauges, addHistograms, OTHERS, type Sample } from './series.ts'

export function addRequests(registry: Registry, metrics: RequestMetrics): void {
  const { patterns, withoutResponder, topicsWithoutResponder } = metrics
  const rows = patterns.map(({ pattern, ...row }) => ({ ...row, labels: pattern === undefined ? OTHERS : { pattern } }))
  addCounters(
    registry,
    'meshmq_requests_total',
    "Ended requests of this node's clients, by the responder's pattern and the outcome",
    rows.flatMap(({ labels, counts }) =>
      Object.entries(Outcome).map(([outcome, i]): Sample => [{ ...labels, outcome }, counts.outcomes[i]!]),
    ),
  )
  addCounters(
    registry,
    'meshmq_requests_answered_with_error_total',
    "Answered requests of this node's clients whose answer was an error with a code and data",
    rows.map(({ labels, counts }) => [labels, counts.errorAnswers ?? 0]),
  )
  const help = "Requests of this node's clients that failed with NoResponders"
  addCounter(registry, 'meshmq_requests_without_responder_total', help, withoutResponder)
  addGauges(
    registry,
    'meshmq_recent_requests_without_responder',
    'Requests that failed with NoResponders in about the last minute, for the ten topics with the most',
    topicsWithoutResponder.map(([topic, requests]) => [{ topic }, requests]),
  )
  addGauges(
    registry,
    'meshmq_requests_in_flight',
    "Requests and streams of this node's clients that have not ended",
    rows.map(({ labels, inFlight }) => [labels, inFlight]),
  )
  addGauges(
    registry,
    'meshmq_responders',
    'Responders that are connected to this node',
    rows.map(({ labels, responders }) => [labels, responders]),
  )
  addHistograms(
    registry,
    'meshmq_request_duration_seconds',
    'Time from a request to its reply, or to the first chunk of a stream',
    LATENCY_BOUNDS_MS.map((ms) => ms / 1_000),
    rows.map(({ labels, counts }) => ({ labels, buckets: counts.buckets, sum: counts.sumMs / 1_000 })),
  )
}
