# The application that the Sidekiq programs share. Its job counts its runs, and fails as often as it is told to.
ENV['REDIS_URL'] = ENV.fetch('REDIS')
require 'sidekiq'
require 'sidekiq/api'
Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.2

class Mail
  include Sidekiq::Worker
  sidekiq_options retry: 1

  def perform(name, failures = 0)
    run = Sidekiq.redis { |redis| redis.hincrby('mail-runs', name, 1) }
    raise "run #{run} fails" if run <= failures
  end
end

def runs = Sidekiq.redis { |redis| redis.hgetall('mail-runs') }.transform_values(&:to_i)

def wait_until
  sleep 0.1 until yield
end

def with_worker(queue)
  pid = spawn('sidekiq', '--require', __FILE__, '--queue', queue, '--environment', 'production', %i[out err] => File::NULL)
  yield
ensure
  Process.kill('KILL', pid)
end
