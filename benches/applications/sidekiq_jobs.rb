# Sidekiq with a producer in its own process, on three queues. See ../src/job_queue.rs.

QUEUES = %w[critical default low].freeze
# The producer pauses while this many jobs are unfinished, so that a run ends on time.
BACKLOG = 50
FINISHED = Thread::Queue.new

class Echo
  include Sidekiq::Worker

  def perform(number)
    FINISHED << number
  end
end

def produce(seconds)
  now = -> { Process.clock_gettime(Process::CLOCK_MONOTONIC) }
  deadline = now.call + seconds
  jobs = 0
  while jobs.zero? || now.call < deadline
    FINISHED.pop if jobs >= BACKLOG
    Echo.set(queue: QUEUES[jobs % QUEUES.size]).perform_async(jobs)
    jobs += 1
  end
  [jobs, BACKLOG].min.times { FINISHED.pop }
  jobs
end

# Sidekiq 6 would warn of each call that a later version of this library drops.
Redis.silence_deprecations = true if defined?(Redis) && Redis.respond_to?(:silence_deprecations=)

Sidekiq.configure_server do |config|
  config.logger = Sidekiq::Logger.new($stderr, level: :warn)
  config.redis = { url: "redis://#{ENV.fetch("REDIS_HOST")}:#{ENV.fetch("REDIS_PORT")}" }
  config.on(:startup) do
    Thread.new do
      $stdout.sync = true
      $stdin.each_line { |line| puts produce(Integer(line) / 1000.0) }
    rescue StandardError => error
      warn error.full_message
    ensure
      exit!
    end
  end
end
