# Appended to worker.py: passes each request and answer through the generated types.
# The worker stops after it has made each of the four calls.
import models

TYPES = {
    "poll-tasks": (models.PollTasksRequest, models.PollTasksAnswer),
    "renew": (models.RenewRequest, models.RenewAnswer),
    "complete": (models.CompleteRequest, models.CompleteAnswer),
    "fail": (models.FailRequest, models.FailOutcome),
}
SLOTS = 1
post_untyped, used = post, set()


def through(model, data):
    typed = model.model_validate_json(json.dumps(data), strict=True)
    dumped = typed.model_dump(mode="json", by_alias=True, exclude_unset=True)
    assert dumped == data, f"{model.__name__} turns {data} into {dumped}"
    return dumped


def post(path, body, **options):
    action = path.rsplit("/", 1)[1]
    used.add(action)
    if used == TYPES.keys():
        stopping.set()
    request_type, answer_type = TYPES[action]
    answer = post_untyped(path, through(request_type, body), **options)
    return answer and through(answer_type, answer)


main()
